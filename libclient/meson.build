# The client protocol as C structs; the daemon and the clients both use it.
wire_sources = files(
  'shared/wire/codecs.c', 'shared/wire/fields_parse.c', 'shared/wire/fields_print.c',
  'shared/wire/json.c', 'shared/wire/notification.c', 'shared/wire/plain.c',
  'shared/wire/records.c', 'shared/wire/reply.c', 'shared/wire/reports.c', 'shared/wire/results.c',
  'shared/wire/retry.c',
  'shared/wire/text.c',
  'shared/wire/requests/cell.c', 'shared/wire/requests/envelope.c', 'shared/wire/requests/locks.c',
  'shared/wire/requests/nodes.c', 'shared/wire/requests/parse.c', 'shared/wire/requests/sessions.c',
  'shared/wire/requests/txn.c', 'shared/wire/requests/watches.c',
)
wire_lib = static_library('wire', wire_sources, include_directories: root, dependencies: jansson,
  pic: true, gnu_symbol_visibility: 'hidden')

# The search for deadlocks, for lockctl and the web console.
deadlock_lib = static_library('deadlock', 'shared/deadlock/stuck.c', include_directories: root)

# What a cell's status means, in words; the daemon and the tools use it, too.
health_lib = static_library('health',
  'shared/health/group.c', 'shared/health/member.c',
  'shared/health/health.c', 'shared/health/no_master.c', 'shared/health/replica.c',
  'shared/health/budgets.c', 'shared/health/orphan.c', 'shared/health/revocations.c',
  include_directories: root, link_with: wire_lib, pic: true, gnu_symbol_visibility: 'hidden')

# Each thread's reason for LOCKD_E_INVALID.
invalid_lib = static_library('invalid', 'shared/invalid.c', include_directories: root, pic: true,
  gnu_symbol_visibility: 'hidden')

# The client as a pure machine.  The simulator links it, too.
client_engine_sources = files(
  'engine/acks.c', 'engine/address.c', 'engine/answer.c', 'engine/bulk.c', 'engine/cache.c',
  'engine/cache_table.c', 'engine/call.c', 'engine/deletion.c', 'engine/election.c',
  'engine/endpoints.c',
  'engine/engine.c', 'engine/event.c', 'engine/handle.c', 'engine/health.c', 'engine/input.c',
  'engine/forwarding.c', 'engine/link.c', 'engine/nearby.c', 'engine/silence.c',
  'engine/lock.c', 'engine/log.c', 'engine/observer.c', 'engine/raw.c', 'engine/reply.c',
  'engine/request.c', 'engine/session.c', 'engine/strings.c', 'engine/timers.c', 'engine/txn.c',
  'engine/watch.c', 'engine/watch_pages.c',
  'group/acl_copier.c', 'group/acl_copies.c', 'group/binding.c', 'group/cell_session.c',
  'group/fanout.c', 'group/group.c', 'group/group_session.c', 'group/location.c',
  'group/lock_list.c', 'group/map.c', 'group/name_fifo.c', 'group/refusal.c', 'group/root_list.c',
  'group/route.c', 'group/session_update.c', 'group/twophase.c', 'group/unapplied.c',
  'group/late_copy.c', 'group/stall.c', 'group/stranger.c',
  'group/watch_follow.c',
)
client_engine_lib = static_library('client_engine', client_engine_sources,
  include_directories: root, link_with: [health_lib, invalid_lib, wire_lib], pic: true,
  gnu_symbol_visibility: 'hidden')

# The check of tokens, for the owners of what locks protect; it needs no client.
fence_sources = files('fence/fence.c', 'fence/text.c')
fence_lib = static_library('fence', fence_sources, 'fence/file.c', include_directories: root,
  link_with: invalid_lib, pic: true, gnu_symbol_visibility: 'hidden')

# The clock for leases; the daemon uses it, too.
has_atomics = cc.links('''
  #include <stdatomic.h>
  static _Atomic long long number;
  int main(void) { return (int)atomic_fetch_add(&number, 1); }''', name: 'atomic numbers of 64 bits')
clock_lib = static_library('clock', 'shared/clock/pauses.c', 'shared/clock/steady.c',
  include_directories: root, dependencies: has_atomics ? [] : cc.find_library('atomic'), pic: true,
  gnu_symbol_visibility: 'hidden')

# Looks up names on a thread of its own; the daemon uses it, too.
resolve_lib = static_library('resolve', 'shared/address/resolve.c', include_directories: root,
  dependencies: threads, pic: true, gnu_symbol_visibility: 'hidden')

# TLS for both sides of a connection; the daemon and the tools use it, too.
tls_lib = static_library('tls',
  'shared/tls/chain.c', 'shared/tls/context.c', 'shared/tls/credential.c', 'shared/tls/crl.c',
  'shared/tls/files.c', 'shared/tls/flaws.c', 'shared/tls/groups.c', 'shared/tls/history.c',
  'shared/tls/lists.c', 'shared/tls/memory.c', 'shared/tls/names.c', 'shared/tls/secret.c',
  'shared/tls/source.c', 'shared/tls/stream.c', 'shared/tls/subject.c', 'shared/tls/tickets.c',
  'shared/tls/verdict.c', 'shared/tls/vouched.c', 'shared/tls/why.c',
  include_directories: root, dependencies: openssl, pic: true, gnu_symbol_visibility: 'hidden')

# What acts, and the library as it is installed: all of it in one, but no symbol
# visible that is not of its headers.
client_driver_lib = static_library('client_driver',
  'driver/blocking.c', 'driver/calls.c', 'driver/calls_txn.c', 'driver/channel.c',
  'driver/client.c', 'driver/connection.c', 'driver/driver.c', 'driver/events.c',
  'driver/fork_gate.c', 'driver/fork_stamp.c', 'driver/handles.c', 'driver/health.c',
  'driver/hosts.c', 'driver/names.c', 'driver/options.c', 'driver/reads.c',
  include_directories: root, link_with: [clock_lib, resolve_lib, tls_lib],
  dependencies: threads, pic: true, gnu_symbol_visibility: 'hidden')

# All of the client library but the protocol, which others link as well.
client_libs = [client_driver_lib, client_engine_lib, clock_lib, fence_lib, health_lib, invalid_lib,
  resolve_lib, tls_lib]

# The Python package is built if cffi and Python's headers are installed.
python3 = import('python').find_installation(modules: ['cffi'], required: get_option('wheel'))
python_dep = python3.found() ? python3.dependency(required: get_option('wheel')) : python3
# A wheel contains the client library and jansson, whose static library can't be linked into a
# module.  OpenSSL stays that of the system, which gets its security updates.
if get_option('wheel')
  lockd_dep = declare_dependency(
    link_with: [client_libs, wire_lib],
    link_args: ['-Wl,--exclude-libs,ALL', '-Wl,-rpath,$ORIGIN'],
    dependencies: [threads, jansson, openssl],
    include_directories: [root, include_directories('.')])
  subdir('python/lockd')
  jansson_file = run_command(cc, '-print-file-name=libjansson.so.4', check: true).stdout().strip()
  foreach file, name : {
    run_command('readlink', '-f', jansson_file, check: true).stdout().strip(): 'libjansson.so.4',
    '/usr/share/doc/libjansson4/copyright': 'libjansson.copyright',
    meson.project_source_root() / 'LICENSE': 'LICENSE',
  }
    if import('fs').exists(file)
      install_data(file, rename: name, install_dir: python_dir)
    endif
  endforeach
  subdir_done()
endif

lockd_client_lib = shared_library('lockd', include_directories: root,
  link_whole: client_libs,
  link_with: wire_lib,
  link_args: ['-Wl,--exclude-libs,libwire.a',
              '-Wl,--version-script=' + meson.current_source_dir() / 'lockd.map'],
  link_depends: files('lockd.map'), dependencies: [threads, jansson, openssl], soversion: '0',
  version: meson.project_version(), install: true)
lockd_dep = declare_dependency(link_with: lockd_client_lib,
  include_directories: [root, include_directories('.')])

# For programs that are linked statically: one object, in which only the functions of the headers
# are global.
static_wanted = get_option('default_library') != 'shared'
if static_wanted
  lto_arguments = get_option('b_lto') ? cc.get_supported_arguments('-flinker-output=nolto-rel') : []
  custom_target('lockd_static', output: 'liblockd.a',
    input: [client_libs, wire_lib],
    command: [files('archive.sh'), '@OUTPUT@', '@PRIVATE_DIR@', find_program('objcopy'),
              find_program('ar'), cc.cmd_array(), lto_arguments, '--', '@INPUT@'],
    build_by_default: true, install: true, install_dir: get_option('libdir'))
endif

lockd_headers = files('lockd.h', 'lockd_fence.h', 'lockd_ev.h', 'lockd_uv.h', 'lockd_sd_event.h')
install_headers(lockd_headers)
import('pkgconfig').generate(lockd_client_lib, name: 'lockd', filebase: 'lockd',
  description: 'Client library of the lockd lock and coordination service',
  requires_private: static_wanted ? ['jansson', 'openssl'] : [],
  libraries_private: static_wanted ? ['-pthread'] : [])

# What the documentation shows is compiled, and the tests run it.
elect_exe = executable('elect', files('../docs/examples/elect.c'), dependencies: lockd_dep)
watch_exe = executable('watch', files('../docs/examples/watch.c'), dependencies: lockd_dep)
fenced_files_exe = executable('fenced_files', files('../docs/examples/fenced_files.c'),
  dependencies: lockd_dep)

# One for each loop that there is an adapter for, as far as its library is here.
loop_exes = []
foreach name, loop : {
  'ev': ev,
  'uv': dependency('libuv', required: false),
  'sd_event': dependency('libsystemd', version: '>=243', required: false),
}
  if loop.found()
    loop_exes += executable('loop_' + name, files('../docs/examples/loop_' + name + '.c',
      '../docs/examples/loop_app.c'), dependencies: [lockd_dep, loop])
  endif
endforeach

# musl lacks sem_clockwait(), and a free-threaded Python lacks the stable ABI.
if (python_dep.found() and cc.has_function('sem_clockwait') and
    '@0@'.format(python3.get_variable('Py_GIL_DISABLED', 0)) != '1')
  subdir('python/lockd')
endif
