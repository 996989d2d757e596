#!/usr/bin/env python3
"""Replays the bundles of `run.py --bundles` in a VM with an AMD CPU model, Debian's kernel, and none of their programs.

It needs qemu-system-x86, kmod, e2fsprogs and linux-image-cloud-amd64, whose kernel mounts its root without an initramfs.
Use QEMU 10, as in bookworm-backports. Under 7.2, Duress's own code takes another branch on the same input, so the run differs.
"""

import argparse
import json
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
MODULES = ["fuse", "overlay", "tun", "veth"]
BOOT_PROGRAMS = ["insmod", "ln", "mkdir", "mount", "sh"]
RESULT = "result of "
TIMEOUT_SECONDS = 3600
INIT = f"""#!/usr/bin/sh
export PATH=/usr/bin HOME=/root
mount -t devtmpfs dev /dev && mount -t proc proc /proc && mount -t sysfs sys /sys && mount -t tmpfs tmp /tmp
mkdir /dev/shm && ln -s /proc/self/fd /dev/fd && ln -s fd/0 /dev/stdin && ln -s fd/1 /dev/stdout && ln -s fd/2 /dev/stderr
for module in /modules/*; do insmod "$module"; done
cd /root
for bundle in /bundles/*; do
    echo "{RESULT}${{bundle##*/}}"
    duress replay "$bundle" --allow-programs --search 0s --json
done
echo o >/proc/sysrq-trigger
read -r _
"""


def output_of(*command: str | Path) -> str:
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def fill(tree: Path, duress: Path, kernel: Path, bundles: dict[str, Path]) -> None:
    """Creates the files of the VM's root."""
    for directory in ["bundles", "dev", "etc", "modules", "proc", "root", "run", "sys", "tmp", "usr/bin"]:
        (tree / directory).mkdir(parents=True)
    (tree / "bin").symlink_to("usr/bin")
    (tree / "etc/hosts").write_text("127.0.0.1 localhost\n")
    programs = {name: Path(shutil.which(name) or sys.exit(f"{name} is missing")) for name in BOOT_PROGRAMS}
    for name, program in (programs | {"duress": duress}).items():
        shutil.copy(program, tree / "usr/bin" / name)
        for library in re.findall(r"(/\S+) \(0x", output_of("ldd", program)):
            (tree / library[1:]).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(library, tree / library[1:])
    version = kernel.name.removeprefix("vmlinuz-")
    needed = re.findall(r"insmod (\S+)", output_of("modprobe", "-S", version, "--show-depends", "-a", *MODULES))
    for number, module in enumerate(dict.fromkeys(needed)):
        shutil.copy(module, tree / f"modules/{number:02}-{Path(module).name}")
    for name, bundle in bundles.items():
        shutil.copy(bundle, tree / "bundles" / name)
    (tree / "init").write_text(INIT)
    (tree / "init").chmod(0o755)


def boot(kernel: Path, disk: Path) -> str:
    """Runs the VM to its end, and returns its console. Without -icount, emulation is too slow for the simulator's limits."""
    command = ["qemu-system-x86_64", "-cpu", "EPYC-Rome", "-icount", "shift=0,sleep=off", "-m", "3G", "-nographic"]
    command += ["-nic", "none", "-no-reboot", "-kernel", str(kernel), "-drive", f"file={disk},format=raw,if=none,id=root"]
    command += ["-device", "nvme,serial=root,drive=root"]
    command += ["-append", "root=/dev/nvme0n1 rw rootwait init=/init console=ttyS0 quiet panic=-1"]
    process = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, timeout=TIMEOUT_SECONDS, check=True)
    return process.stdout.decode(errors="replace")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="+", metavar="FINDING")
    parser.add_argument("--duress", type=Path, default=ROOT / "target/release/duress")
    parser.add_argument("--work", type=Path, default=ROOT / "target/benchmarks/repros", help="as for run.py")
    arguments = parser.parse_args()
    kernel = max(Path("/boot").glob("vmlinuz-*-cloud-amd64"), default=None) or sys.exit("/boot has no cloud kernel")
    with tempfile.TemporaryDirectory(dir=arguments.work) as scratch:
        tree, disk = Path(scratch, "root"), Path(scratch, "root.ext4")
        fill(tree, arguments.duress, kernel, {name: arguments.work / name / "bug.zip" for name in arguments.names})
        subprocess.run(["mke2fs", "-q", "-t", "ext4", "-d", tree, disk, "4G"], check=True, stdout=subprocess.DEVNULL)
        console = boot(kernel, disk)
    (arguments.work / "vm.log").write_text(console)

    print("| finding | violation | run | first difference |\n|---|---|---|---|")
    shown = 0
    for section in console.split(RESULT)[1:]:
        name, _, text = section.partition("\n")
        try:
            replay = json.JSONDecoder().raw_decode(text[text.index("{"):])[0]
            differences = replay["simulation"].get("first_differences", ["-"])
        except (ValueError, KeyError):
            print(f"| {name.strip()} | no verdict | - | - |")
            continue
        cells = ["same" if replay["still_occurs"] else "missed", "exact" if replay["same_run"] else "differs"]
        print(f"| {' | '.join([name.strip(), *cells, differences[0]])} |")
        shown += replay["still_occurs"]
    sys.exit(0 if shown == len(arguments.names) else f"the console is in {arguments.work / 'vm.log'}")


if __name__ == "__main__":
    main()
