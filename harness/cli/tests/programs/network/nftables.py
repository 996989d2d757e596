"""Runs states.py on plain network namespaces, with one node for each fault. Needs namespaces of its own.

Usage: nftables.py FAULT_SECONDS RUN_SECONDS FAULT ...
"""

import os
import signal
import subprocess
import sys
import time

# The rules of the bridge between the nodes. The kernel drops corrupt frames, and nftables cannot hold a frame back.
RULES = {
    "partition": "drop",
    "flap": "drop",
    "power-loss": "drop",
    "suspend": "drop",
    "loss": "numgen random mod 100 lt 2 drop",
    "corrupt": "numgen random mod 100 lt 2 drop",
    "black-hole": "ip length gt 576 drop",
    "bandwidth": "limit rate over 125 kbytes/second drop",
}
FAULTS = dict(enumerate(sys.argv[3:], 2))
NODES = [1, *FAULTS]
os.environ["PATH"] += ":/usr/sbin:/sbin"


def run(command, script=""):
    subprocess.run(command.split(), input=script.encode(), stdout=subprocess.DEVNULL, check=True)


def boot(node):
    run(
        "ip -batch -",
        f"""netns add n{node}
        link add v{node} up master switch type veth peer eth0 address 02:00:00:00:00:{node:02} netns n{node}""",
    )
    commands = ["link set eth0 up", f"address add 10.0.0.{node}/24 dev eth0", "route add default dev eth0"]
    commands += [f"neighbour add 10.0.0.{other} lladdr 02:00:00:00:00:{other:02} dev eth0" for other in NODES]
    run(f"ip -netns n{node} -batch -", "\n".join(commands))
    program = [sys.executable, "-S", "states.py", f"n{node}", *(f"n{other}=10.0.0.{other}" for other in FAULTS)]
    output = subprocess.PIPE if node == 1 else None
    return subprocess.Popen(["ip", "netns", "exec", f"n{node}", *program], stdout=output, text=True)


def inject(node, fault):
    for end in ["saddr", "daddr"] if fault in RULES else []:
        run(f"nft add rule bridge faults forward ip {end} 10.0.0.{node} {RULES[fault]}")
    if fault == "power-loss":
        processes[node].kill()
        run("ip -batch -", f"link delete v{node}\nnetns delete n{node}")
    elif fault == "suspend":
        processes[node].send_signal(signal.SIGSTOP)
    elif fault == "reset":
        chain = "chain input { type filter hook input priority 0; tcp flags syn reject with tcp reset; }"
        run(f"ip netns exec n{node} nft -f -", f"table ip faults {{\n{chain}\n}}")
        run(f"ip netns exec n{node} ss --kill --tcp")


run("mount -t tmpfs run /run")
run("ip link add switch up type bridge mcast_snooping 0")
run("nft -f -", "table bridge faults {\nchain forward { type filter hook forward priority 0; }\n}")
processes = {node: boot(node) for node in reversed(NODES)}
processes[1].stdout.readline()
time.sleep(1)
for node, fault in FAULTS.items():
    inject(node, fault)
time.sleep(int(sys.argv[1]))
run("nft flush ruleset")
for node, fault in FAULTS.items():
    if fault == "power-loss":
        processes[node] = boot(node)
    processes[node].send_signal(signal.SIGCONT)
time.sleep(int(sys.argv[2]) - int(sys.argv[1]))
for process in processes.values():
    process.kill()
print(processes[1].stdout.read())
