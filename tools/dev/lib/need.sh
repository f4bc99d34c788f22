# SPDX-License-Identifier: Apache-2.0
# shellcheck shell=bash
#
# shellcheck disable=SC2034 # The scripts that source this read the arrays.
# need.sh -- installs the Debian packages that the scripts of tools/ need; they source it.

# LOCKD_NO_CACHE turns off the cache of tools/dev/gate/cache.py, and the compiler's too.
[ -z "${LOCKD_NO_CACHE:-}" ] || export CCACHE_DISABLE=1

# Packages for a build, further ones for building and running the tests, and for Debian packages.
# Without those in the last line of the first, a build leaves out the Python package.
BUILD_PACKAGES=(gcc libc6-dev meson ninja-build pkg-config python3
    libev-dev libsqlite3-dev libjansson-dev libssl-dev libxxhash-dev liburing-dev
    libmicrohttpd-dev libarchive-dev liblzma-dev zlib1g-dev
    python3-cffi libpython3-dev)
# The tests of tools/test.sh without --all need only these, none of which has a service or a timer.
QUICK_TEST_PACKAGES=(openssl binutils libcmocka-dev netcat-openbsd python3-aiorpcx util-linux
    libuv1-dev libsystemd-dev python3-pytest python3-jsonschema zstd)
RELEASE_PACKAGES=(uthash-dev) # For builds of earlier releases.
# The libraries of HAProxy, which need_programs only unpacks.
HAPROXY_PACKAGES=(liblua5.3-0 libopentracing-c-wrapper0 libpcre2-8-0)
TEST_PACKAGES=("${QUICK_TEST_PACKAGES[@]}" clang libclang-rt-14-dev g++ man-db mandoc
    bash-completion spin iproute2 nftables valgrind clang-tidy cppcheck flake8 shellcheck
    mypy python3-typeshed python3-mesonpy python3-pip sqlite3 jq
    python3-gevent python3-eventlet python3-gunicorn python3-celery python3-flask
    python3-pytest-xdist mkdocs "${RELEASE_PACKAGES[@]}" "${HAPROXY_PACKAGES[@]}")
# For the clients in libclient/go and libclient/java.
CLIENT_PACKAGES=(golang-go go-staticcheck default-jdk-headless maven checkstyle libgoogle-gson-java
    junit4 libsurefire-java libmaven-{compiler,install,jar,javadoc,resources,source}-plugin-java
    esbuild)
# For the linters of the load generators in tests/peers/.
PEER_LINT_PACKAGES=(golang-go golang-etcd-server-dev libzookeeper-st-dev)
# For tests/zookeeper/.  Patroni and PostgreSQL are only unpacked, so these are their libraries.
ZOOKEEPER_PACKAGES=(libzookeeper-java default-jre-headless)
KAZOO_PACKAGES=(python3-{kazoo,pytest,mock,objgraph,gevent,eventlet})
TOOZ_PACKAGES=(python3-{tooz,kazoo,pytest,testtools,fixtures,ddt})
JUNIT_PACKAGES=(libzookeeper-java default-jdk-headless junit5 libhamcrest-java)
PATRONI_PACKAGES=(python3-{kazoo,cdiff,click,dateutil,pkg-resources,prettytable,psutil,psycopg2}
    python3-{urllib3,yaml} libicu72 libpq5 libreadline8 libxml2 tzdata)
PACKAGE_PACKAGES=(build-essential debhelper dh-python fakeroot lintian po-debconf)
DRILL_PACKAGES=(mmdebstrap systemd-container iproute2)

# Prints those of the given packages that are not installed, one a line.
missing_packages() {
    local package
    for package in "$@"; do
        if ! dpkg-query -W -f '${db:Status-Abbrev}' "$package" 2>/dev/null | grep -q '^ii'; then
            echo "$package"
        fi
    done
}

# Installs those of the given packages that are missing, as root or with sudo.
need_packages() {
    local -a missing as_root=()
    if ! command -v apt-get >/dev/null; then
        echo "This is not Debian, so nothing is installed.  Needed are: $*" >&2
        return 0
    fi
    mapfile -t missing < <(missing_packages "$@")
    if [ "${#missing[@]}" -eq 0 ]; then
        return 0
    fi
    if [ "$(id -u)" -ne 0 ]; then
        if ! command -v sudo >/dev/null; then
            echo "${0##*/}: these packages are missing, and installing them takes root" \
                "or sudo: ${missing[*]}" >&2
            return 1
        fi
        as_root=(sudo)
    fi
    echo "Installing: ${missing[*]}"
    "${as_root[@]}" apt-get -qq update
    "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive \
        apt-get -qq -y --no-install-recommends install "${missing[@]}" >/dev/null </dev/null
}

# Other distributions of Node bring their own npm, which conflicts with Debian's.
need_client_packages() {
    need_packages "${CLIENT_PACKAGES[@]}" && { command -v npm >/dev/null || need_packages npm; }
}

# need_programs PACKAGE DIR: adds a package's programs to PATH.  Unless it is installed, they are
# only unpacked into DIR, because its installation would start a service.
need_programs() {
    local package=$1 folder=$2
    PATH=$PATH:/usr/sbin
    if ! command -v apt-get >/dev/null || [ -z "$(missing_packages "$package")" ]; then
        return 0
    fi
    need_unpacked "$folder" "$package" || return 1
    PATH=$folder/usr/bin:$folder/usr/sbin:$PATH
}

# need_unpacked DIR PACKAGE...: unpacks what the packages have below /usr into DIR/usr, once.
need_unpacked() {
    local folder=$1 package
    shift
    [ ! -d "$folder/usr" ] || return 0
    echo "Unpacking: $*"
    mkdir -p "$folder" || return 1
    # A machine that has all other packages may have no list of them.
    apt-cache show "$@" >/dev/null 2>&1 || apt-get -qq update
    for package in "$@"; do
        (cd "$folder" && apt-get -qq download "$package" && dpkg-deb -x "$package"_*.deb new) ||
            return 1
    done
    mv "$folder/new/usr" "$folder/usr"
}

# need_source PACKAGE DIR: downloads a source package into DIR, once.  The lists of source packages
# are stored there too, so the machine's configuration of apt stays as it is.
need_source() {
    local package=$1 folder=$2
    local -a get=(apt-get -qq -o "Dir::Etc::SourceList=$folder/sources.list"
        -o Dir::Etc::SourceParts=/dev/null -o "Dir::State::Lists=$folder/lists"
        -o "Dir::Cache=$folder/lists")
    ! compgen -G "$folder/${package}_*.orig.tar.gz" >/dev/null || return 0
    echo "Downloading the source of: $package"
    mkdir -p "$folder/lists/partial" && apt-get -qq update || return 1
    # shellcheck disable=SC2016 # apt-get expands these.
    apt-get indextargets --format 'deb-src $(REPO_URI) $(RELEASE) $(COMPONENT)' \
        'Created-By: Packages' 'Origin: Debian' | sort -u >"$folder/sources.list"
    (cd "$folder" && "${get[@]}" update && "${get[@]}" source --download-only "$package")
}

# make_debian RELEASE DIR [OPTION]...: makes a minimal system with mmdebstrap.  Its apt checks the
# age of a mirror's index as this machine's apt does.
make_debian() {
    local -a inherited
    mapfile -t inherited < <(apt-config dump Acquire::Check-Valid-Until Acquire::Check-Date)
    rm -rf "$2.new"
    mmdebstrap --quiet --variant=apt "${inherited[@]/#/--aptopt=}" "${@:3}" "$1" "$2.new" &&
        mv "$2.new" "$2"
}
