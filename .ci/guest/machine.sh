# Functions that boot a Debian of the script build. $guest is its directory, and $work an empty one in the same file system.

# copy_guest creates $work/root. It consists of hard links, so a file must be removed before it is rewritten.
copy_guest() {
	cp -al "$guest/root" "$work/root"
	mkdir "$work/root/try"
	cp "$(dirname "${BASH_SOURCE[0]}")/steps.sh" "$work/root/try/"
}

# boot_guest runs $work/root until it powers off. The processor is emulated, so the host needs no KVM. With random
# addresses, qemu would translate the code of each new process again.
boot_guest() { # TIMEOUT 'ARGUMENTS OF THE KERNEL' ARGUMENT_OF_QEMU...
	mke2fs -q -t ext4 -d "$work/root" "$work/disk" 8G >/dev/null
	timeout --foreground "$1" qemu-system-x86_64 -accel tcg -smp 1 -display none -no-reboot \
		-kernel "$guest/vmlinuz" -append "root=/dev/nvme0n1 rw rootwait console=ttyS0 quiet panic=-1 mitigations=off norandmaps $2" \
		-drive "file=$work/disk,format=raw,if=none,id=disk,cache=unsafe" -device nvme,drive=disk,serial=disk \
		-serial "file:$work/console" "${@:3}" </dev/null
}
