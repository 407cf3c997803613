# shellcheck shell=bash
# Prepares the namespaces in which the manual's commands run. The test appends those commands, and
# runs the result with `bash -e`.

ip link set lo up
for host in 1 2 3 4 8 9; do ip address add 10.0.0.$host/32 dev lo; done
for directory in /srv /var/lib; do mount -t tmpfs tmpfs $directory; done
mkdir /srv/mnt
mkdir layers && mount -t tmpfs -o size=8g tmpfs layers && mkdir layers/home
for directory in /etc /usr/sbin; do
    layer=$PWD/layers/${directory##*/} && mkdir "$layer" "$layer.work"
    mount -t overlay -o "lowerdir=$directory,upperdir=$layer,workdir=$layer.work" overlay $directory
done
rm -rf /etc/dfs /usr/sbin/mount.dfs
# shellcheck disable=SC2164 # This runs under `set -e`.
export HOME=$PWD/layers/home && cd
git config --global user.name Test && git config --global user.email test@localhost
cargo() { case "$*" in "run --release -- "*) dfs "${@:4}" ;; "xtask verify" | "install "*) ;; *) false ;; esac; }
# shellcheck disable=SC2046 # Split into words on purpose.
expect() { [ "$1" = "$2" ] || { echo "FAILED with exit code $1"; tail -n 20 $(find ~ -name '*.log') /dev/null; keep_logs; exit 1; }; }
keep_logs() { [ -z "$DFS_TEST_LOGS" ] || find ~ -xdev -name '*.log' -exec cp --backup=numbered -t "$DFS_TEST_LOGS" {} +; }
set +e -o pipefail
