project('lockd', 'c',
  version: '0.5.0',
  license: 'Apache-2.0',
  meson_version: '>=1.0.0',
  default_options: ['c_std=gnu11', 'warning_level=3', 'buildtype=debugoptimized', 'b_ndebug=false'])

cc = meson.get_compiler('c')
add_project_arguments('-DLOCKD_VERSION="' + meson.project_version() + '"', '-D_GNU_SOURCE',
  '-DLOCKD_ZOOKEEPER=' + get_option('zookeeper').to_string('1', '0'),
  cc.get_supported_arguments('-Wconversion', '-Wswitch-enum', '-Wshadow', '-Wstrict-prototypes',
    '-Wvla', '-Wmissing-prototypes', '-Wpointer-arith', '-fno-strict-aliasing',
    '-fstack-protector-strong'),
  language: 'c')

if get_option('fuzzer')
  add_project_arguments('-fsanitize=fuzzer-no-link', language: 'c')
endif

# musl gives a thread 128 KiB of stack, unless the program or a library of it requests more.
if not cc.has_header_symbol('stdio.h', '__GLIBC__')
  add_project_link_arguments('-Wl,-z,stack-size=8388608', language: 'c')
endif

root = include_directories('.')

jansson = dependency('jansson', version: '>=2.13')
openssl = dependency('openssl', version: '>=3.0')
threads = dependency('threads')

if get_option('wheel')
  subdir('libclient')
  subdir_done()
endif

ev = cc.find_library('ev', has_headers: 'ev.h')
sqlite = dependency('sqlite3', version: '>=3.37')
xxhash = dependency('libxxhash', version: '>=0.8') # Older ones compute other checksums.
uring = dependency('liburing', version: '>=2.3', required: get_option('io_uring'))
argp = cc.has_function('argp_parse') ? [] : cc.find_library('argp', has_headers: 'argp.h') # musl
microhttpd = dependency('libmicrohttpd', version: '>=0.9.75')
# lockctl loads these libraries only when it needs them.
archive_headers = []
foreach library : [dependency('libarchive', version: '>=3.6'), dependency('zlib'),
                   dependency('liblzma'), xxhash]
  archive_headers += library.partial_dependency(compile_args: true, includes: true)
endforeach
cmocka = dependency('cmocka', required: get_option('tests'))

subdir('paxos')
subdir('lease')
subdir('libclient')
subdir('lockd')
subdir('tools')
subdir('docs')
if cmocka.found()
  subdir('tests')
endif
