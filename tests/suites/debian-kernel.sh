#!/bin/bash
# Runs a command under qemu, on the kernel of this machine's release of Debian: debian-kernel.sh COMMAND...
#
# The guest sees this machine's files and environment, but cannot change them, and has no network.
# shellcheck disable=SC2016
set -euo pipefail
T=$(mktemp -d /var/tmp/dfs-qemu.XXXXXX)
trap 'rm -rf "$T"' EXIT
mkdir -p "$T"/{shared,initial/{bin,dev,host,memory,root}}

package=$(apt-cache depends linux-image-amd64 | awk '$1 == "Depends:" {print $2; exit}')
version=${package#linux-image-}
(cd "$T" && apt-get download -qq "$package" && dpkg-deb -x ./*.deb kernel)
[ -e "$T/kernel/lib" ] || ln -s usr/lib "$T/kernel/lib"
depmod --basedir "$T/kernel" "$version"
number=100
modprobe --dirname "$T/kernel" --set-version "$version" --show-depends --all \
    virtio_pci 9pnet_virtio 9p overlay fuse loop crc32c_generic ext4 veth bridge | awk '$1 == "insmod" && !seen[$2]++ {print $2}' |
    while read -r module; do
        number=$((number + 1))
        xz --decompress --stdout --force "$module" > "$T/initial/$number.ko"
    done

cp "$(command -v busybox)" "$T/initial/bin"
cat > "$T/initial/init" << 'END'
#!/bin/busybox sh
/bin/busybox --install -s /bin
for module in /*.ko; do insmod $module; done
mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 host /host
mount -t tmpfs none /memory
mkdir /memory/upper /memory/work
mount -t overlay -o lowerdir=/host,upperdir=/memory/upper,workdir=/memory/work none /root
mount -t proc none /root/proc
mount -t sysfs none /root/sys
mount -t fusectl none /root/sys/fs/fuse/connections
mount -t devtmpfs none /root/dev
ln -s /proc/self/fd /root/dev/fd
mkdir /root/dev/shm /root/shared
for at in dev/shm run; do mount -t tmpfs none /root/$at; done
mount -t 9p -o trans=virtio shared /root/shared
ip link set lo up
exec switch_root /root /bin/bash -c 'bash /shared/run; echo $? > /shared/code; echo o > /proc/sysrq-trigger; /bin/sleep 60'
END
chmod +x "$T/initial/init"
(cd "$T/initial" && find . | busybox cpio -o -H newc > ../initial.cpio 2> /dev/null)

{ export -p; echo "echo \"Linux \$(uname -r)\"; ulimit -n 20000; cd ${PWD@Q}; ${*@Q}"; } > "$T/shared/run"
# Emulation is too slow for leases and timeouts, so the guest's clock counts a nanosecond an instruction.
qemu-system-x86_64 -accel tcg -icount shift=0 -cpu max -m 6G -nic none -no-reboot -display none -serial stdio -monitor none \
    -virtfs local,path=/,mount_tag=host,security_model=passthrough,readonly=on,multidevs=remap \
    -virtfs "local,path=$T/shared,mount_tag=shared,security_model=none" \
    -kernel "$T/kernel/boot/vmlinuz-$version" -initrd "$T/initial.cpio" -append 'console=ttyS0 quiet panic=-1' < /dev/null
exit "$(cat "$T/shared/code" || echo 1)"
