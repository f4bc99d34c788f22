# It contains the client library, because commands for operators use its raw clients.
lockctl_libs = [mover_lib, client_libs, deadlock_lib, wire_lib, store_lib, lease_lib, paxos_lib]
lockctl_exe = executable('lockctl',
  'lockctl/cli/commands.c', 'lockctl/cli/global_options.c', 'lockctl/cli/habits.c',
  'lockctl/cli/help.c', 'lockctl/cli/if_lock.c', 'lockctl/cli/main.c', 'lockctl/cli/names.c',
  'lockctl/cli/options.c', 'lockctl/cli/values.c',
  'lockctl/client/acl_list.c', 'lockctl/client/cell_calls.c',
  'lockctl/client/cell_rows.c', 'lockctl/client/cell_status.c', 'lockctl/client/master.c',
  'lockctl/client/loop.c', 'lockctl/client/missing.c', 'lockctl/client/once.c',
  'lockctl/client/survey.c', 'lockctl/commands/survey_json.c', 'lockctl/commands/top/merge.c',
  'lockctl/commands/credential.c', 'lockctl/commands/fence.c', 'lockctl/commands/get_repeated.c',
  'lockctl/commands/health.c', 'lockctl/commands/member.c', 'lockctl/commands/quota.c',
  'lockctl/commands/read.c', 'lockctl/commands/reservations.c', 'lockctl/commands/sessions.c',
  'lockctl/commands/sessions_end.c', 'lockctl/commands/settings.c', 'lockctl/commands/status.c',
  'lockctl/commands/watch.c',
  'lockctl/commands/acl/acl.c', 'lockctl/commands/acl/acl_tree.c', 'lockctl/commands/acl/grant.c',
  'lockctl/commands/acl/grant_list.c', 'lockctl/commands/acl/grant_nodes.c',
  'lockctl/commands/acl/list_json.c',
  'lockctl/commands/backup/backup.c', 'lockctl/commands/backup/command.c',
  'lockctl/commands/backup/file.c', 'lockctl/commands/backup/file_check.c',
  'lockctl/commands/backup/file_seal.c', 'lockctl/commands/backup/folder.c',
  'lockctl/commands/backup/group.c', 'lockctl/commands/backup/group_check.c',
  'lockctl/commands/backup/set.c', 'lockctl/commands/backup/transfer.c',
  'lockctl/commands/cert/cert.c', 'lockctl/commands/cert/certificate.c',
  'lockctl/commands/cert/folder.c', 'lockctl/commands/cert/issue.c',
  'lockctl/commands/cert/revoke.c',
  'lockctl/commands/group/acl_snapshot.c',
  'lockctl/commands/group/confirm.c',
  'lockctl/commands/group/copy_acls.c', 'lockctl/commands/group/drive.c',
  'lockctl/commands/group/znodes_left.c',
  'lockctl/commands/group/group.c', 'lockctl/commands/group/remote.c',
  'lockctl/commands/group/show.c',
  'lockctl/commands/hold/client.c', 'lockctl/commands/hold/elect.c',
  'lockctl/commands/hold/front.c', 'lockctl/commands/hold/fuse.c', 'lockctl/commands/hold/hold.c',
  'lockctl/commands/hold/job.c', 'lockctl/commands/hold/lock.c', 'lockctl/commands/hold/messages.c',
  'lockctl/commands/hold/open.c', 'lockctl/commands/hold/options.c',
  'lockctl/commands/hold/owner.c', 'lockctl/commands/hold/processes.c',
  'lockctl/commands/hold/supervisor.c', 'lockctl/commands/hold/terminal.c',
  'lockctl/commands/hold/wait.c',
  'lockctl/commands/locks/claims.c', 'lockctl/commands/locks/deadlock.c',
  'lockctl/commands/locks/history.c', 'lockctl/commands/locks/locks.c',
  'lockctl/commands/locks/past.c',
  'lockctl/commands/setup/existing.c', 'lockctl/commands/setup/folders.c',
  'lockctl/commands/setup/issue.c', 'lockctl/commands/setup/plan.c',
  'lockctl/commands/setup/setup.c', 'lockctl/commands/setup/steps.c',
  'lockctl/commands/top/data.c', 'lockctl/commands/top/feed.c', 'lockctl/commands/top/frame.c',
  'lockctl/commands/top/screen.c', 'lockctl/commands/top/top.c', 'lockctl/commands/top/view.c',
  'lockctl/commands/tree/archive_file.c', 'lockctl/commands/tree/archive_library.c',
  'lockctl/commands/tree/archive_target.c', 'lockctl/commands/tree/batch.c',
  'lockctl/commands/tree/calls.c', 'lockctl/commands/tree/export.c',
  'lockctl/commands/tree/folder.c', 'lockctl/commands/tree/get_tree.c',
  'lockctl/commands/tree/import.c', 'lockctl/commands/tree/import_folder.c',
  'lockctl/commands/tree/import_steps.c', 'lockctl/commands/tree/import_surplus.c',
  'lockctl/commands/tree/import_txn.c',
  'lockctl/commands/tree/import_list.c', 'lockctl/commands/tree/ls.c',
  'lockctl/commands/tree/remove.c', 'lockctl/commands/tree/spool.c',
  'lockctl/commands/tree/tar_seal.c', 'lockctl/commands/tree/unpack.c',
  'lockctl/commands/tree/walk.c', 'lockctl/commands/tree/zip_check.c',
  'lockctl/commands/write/copy.c', 'lockctl/commands/write/mkdir.c',
  'lockctl/commands/write/node.c', 'lockctl/commands/write/txn.c',
  'lockctl/commands/write/txn_file.c',
  'lockctl/commands/znode/copy.c', 'lockctl/commands/znode/import.c',
  'lockctl/commands/znode/source.c', 'lockctl/commands/znode/znode.c',
  'lockctl/os/child.c', 'lockctl/os/input.c', 'lockctl/os/new_file.c',
  'lockctl/output/json.c', 'lockctl/output/json_event.c', 'lockctl/output/nodes.c',
  'lockctl/output/output.c',
  include_directories: root, link_with: lockctl_libs,
  dependencies: [threads, jansson, openssl, sqlite, archive_headers, dependency('dl')],
  install: true)

lockbench_exe = executable('lockbench',
  'lockbench/app.c',
  'lockbench/cached.c', 'lockbench/cell.c', 'lockbench/clients.c', 'lockbench/contents.c',
  'lockbench/failover.c', 'lockbench/fill.c', 'lockbench/filler.c', 'lockbench/histogram.c',
  'lockbench/idle.c', 'lockbench/load.c', 'lockbench/lockbench.c', 'lockbench/meter.c',
  'lockbench/mix.c', 'lockbench/option_types.c', 'lockbench/options.c', 'lockbench/pace.c',
  'lockbench/reconnect.c', 'lockbench/report.c', 'lockbench/restart.c', 'lockbench/scale.c',
  'lockbench/solo.c', 'lockbench/threads.c', 'lockbench/values.c', 'lockbench/work.c',
  include_directories: root, dependencies: [lockd_dep, jansson, argp], install: true)

lockdump_exe = executable('lockdump', 'lockdump.c', include_directories: root,
  link_with: [store_lib, paxos_lib, lease_lib], dependencies: [sqlite, xxhash, argp], install: true)

lockd_install = import('fs').copyfile('lockd-install.sh', 'lockd-install', install: true,
  install_dir: get_option('bindir'), install_mode: 'rwxr-xr-x')

# Fills a template from lockctl's option tables.  The manual page uses it, too.
lockctl_generate = [find_program('lockctl/cli/fill_templates.py'),
                    '@INPUT@', '@OUTPUT@', '@DEPFILE@']
subdir('completion')

install_data('monitoring/lockd.dashboard.json', 'monitoring/lockd.rules.test.yml',
  'monitoring/lockd.backups.test.yml', 'monitoring/lockd.rules.yml',
  install_dir: get_option('datadir') / 'lockd' / 'monitoring')

# For people who write clients of their own; it runs where it stands.
install_subdir('conformance', install_dir: get_option('datadir') / 'lockd',
  exclude_directories: ['__pycache__'])

subdir('check')
lockcheck_exe = executable('lockcheck', 'check/lockcheck.c', 'check/lockcheck_read.c',
  include_directories: root, link_with: [check_lib, paxos_lib], dependencies: [jansson, xxhash, argp],
  install: true)

# docs/openrpc.json is a copy of what this program prints, and a lint test compares the two.
if meson.can_run_host_binaries()
  openrpc_json = custom_target(output: 'openrpc.json', capture: true, build_by_default: false,
    command: executable('openrpc', 'dev/manual/openrpc.c', include_directories: root,
                        link_with: wire_lib, dependencies: jansson, build_by_default: false))
endif
