# The replicated state machine.
lease_sources = files(
  'acl.c', 'acl_history.c', 'acl_index.c',
  'command.c', 'effects.c', 'history.c', 'invariants.c', 'invariants_lock.c', 'keeper.c', 'load.c',
  'load_history.c', 'load_session.c', 'lock.c', 'longest.c', 'machine.c', 'machine_acl.c', 'machine_lock.c',
  'machine_node.c', 'machine_open.c', 'machine_session.c', 'machine_txn.c', 'memory.c', 'new_cell.c', 'node.c', 'opener.c', 'plan.c', 'quota.c',
  'outcome.c', 'path.c', 'query.c', 'query_lock.c', 'record.c', 'session.c', 'timer.c', 'tree.c',
  'salvage.c', 'salvage_acl.c', 'salvage_clues.c',
  'group/change.c', 'group/move.c', 'group/order.c', 'group/pack.c', 'group/place.c',
  'group/records.c', 'group/report.c', 'group/rows.c', 'group/unpack.c',
  'span/finish.c', 'span/growth.c', 'span/message.c', 'span/names.c', 'span/prepare.c',
  'span/records.c', 'span/share.c',
  'wrapper.c',
)
lease_lib = static_library('lease', lease_sources, 'describe.c',
  include_directories: root, link_with: paxos_lib)
