# The replicated state machine.
lease_sources = files(
  'command.c', 'keeper.c',
  'group/acl_copy.c', 'group/acl_page.c',
  'group/backup.c',
  'group/map_change.c', 'group/migration.c', 'group/order.c', 'group/pack.c', 'group/placement.c',
  'group/countdowns.c',
  'group/records.c', 'group/report.c', 'group/rows.c', 'group/unpack.c',
  'loader/history.c', 'loader/load.c', 'loader/new_cell.c', 'loader/salvage.c',
  'loader/salvage_acl.c', 'loader/salvage_clues.c', 'loader/session.c', 'loader/wrapper.c',
  'machine/acl.c', 'machine/effects.c', 'machine/lock.c', 'machine/machine.c', 'machine/node.c',
  'machine/open.c', 'machine/plan.c', 'machine/session.c', 'machine/txn.c',
  'state/acl.c', 'state/acl_history.c', 'state/acl_index.c', 'state/browse.c', 'state/history.c',
  'state/invariants.c', 'state/invariants_lock.c', 'state/lock.c', 'state/longest.c',
  'state/memory.c', 'state/node.c', 'state/opener.c', 'state/outcome.c', 'state/path.c',
  'state/prefetch.c',
  'state/query.c', 'state/query_lock.c', 'state/quota.c', 'state/record.c', 'state/session.c',
  'state/timer.c', 'state/tree.c',
  'twophase/finish.c', 'twophase/growth.c', 'twophase/message.c', 'twophase/names.c',
  'twophase/prepare.c', 'twophase/records.c', 'twophase/share.c',
)
lease_lib = static_library('lease', lease_sources, 'describe.c',
  include_directories: root, link_with: paxos_lib)
