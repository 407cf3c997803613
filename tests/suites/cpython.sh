# CPython's tests of its file modules pass on the mount, and skip as many cases as on the local
# disk. Needs the package libpython3.11-testsuite.

modules='os shutil mmap fcntl tempfile pathlib io tarfile zipfile'
run() { # directory, log
    mkdir "$1"
    for module in $modules; do
        (cd "$1" && TMPDIR=$1 /usr/bin/python3 -m test -v "test_$module" 2>&1 || true) > "$2.$module"
        summary=$(grep -E '^(Ran [0-9]+ tests?|OK|FAILED)' "$2.$module" || true)
        echo "$module: $(sed 's/ in .*//' <<< "$summary" | xargs)"
    done > "$2"
}
run "$PWD/local" local.log &
run "$MOUNT/python" mount.log
wait
cat mount.log
diff local.log mount.log || { grep -h -A 12 -E '^(FAIL|ERROR):' mount.log.*; exit 1; }
# Two runs that have tested nothing are equal too.
if grep -v ': Ran [1-9]' mount.log; then
    echo "these modules ran no test; install libpython3.11-testsuite" >&2
    exit 1
fi
