# Every file system stressor of stress-ng that works on the local disk must work on the mount.
# Needs the package stress-ng.

# These fill or strain the whole machine, or use no file below the directory that they are given.
others='binderfs|dup|eventfd|procfs|sysfs'
stress() { # directory, stressor
    timeout -k 5 120 stress-ng --temp-path "$1" "--$2" 1 --timeout 1 --verify \
        --fallocate-bytes 64m --hdd-bytes 64m --iomix-bytes 64m --sync-file-bytes 64m \
        --copy-file-bytes 128m --fiemap-bytes 16m > "$2.log" 2>&1
}
passed=0 failed=()
for stressor in ${STRESSORS:-$(stress-ng --class 'filesystem?' 2>&1 | cut -d: -f2 || true)}; do
    [[ $stressor =~ ^($others)$ ]] && continue
    mkdir "$MOUNT/$stressor"
    if stress "$MOUNT/$stressor" "$stressor" && ! grep -q -i 'skip' "$stressor.log"; then
        passed=$((passed + 1))
        continue
    fi
    said=$(grep -E -i -m 2 'skip|fail' "$stressor.log" || echo 'it did not end')
    if stress . "$stressor" && ! grep -q -i 'skip' "$stressor.log"; then
        echo "$stressor: $said"
        # The kernel does not pass FIEMAP on to a FUSE file system.
        [ "$stressor" = fiemap ] || failed+=("$stressor")
    else
        echo "$stressor: does not run on the local disk either"
    fi
done
echo "stress-ng: $passed stressors passed, ${#failed[@]} failed ${failed[*]}"
[ ${#failed[@]} = 0 ]
