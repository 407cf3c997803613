"""rsyslog ships a mount's log with the example in monitoring/. The receiver starts late, after the
log has been rotated."""
from cluster import *

port = free_port()
with open(os.path.dirname(__file__) + "/../../../monitoring/rsyslog.conf") as file:
    example = file.read()
for old, new in ("/var/log/dfs", LOCAL), ("logs.example.com", "127.0.0.1"), ("5170", str(port)):
    example = example.replace(old, new)
with open("rsyslog.conf", "w") as file:
    file.write(f'global(workDirectory="{LOCAL}")\n{example}')
start("rsyslogd", "-n", "-f", f"{LOCAL}/rsyslog.conf", "-i", f"{LOCAL}/rsyslog.pid")

logged = mount("logged", f"--log-json --log-file {LOCAL}/mount.log")
subprocess.run(["umount", logged], check=True)
time.sleep(2)
with open("mount.log") as file:
    written = file.readlines()
assert len(written) > 1 and {json.loads(line)["role"] for line in written} == {"mount"}

# dfs rotates at 16 MiB, which a mount takes too long to write. So this script does it the same way.
os.rename("mount.log", "mount.log.1")
written.append(json.dumps({"message": "long" * 5000}) + "\n")
with open("mount.log", "w") as file:
    file.write(written[-1])
time.sleep(2)

signal.alarm(60)
with socket.create_server(("127.0.0.1", port)) as server, server.accept()[0].makefile() as received:
    lines = [received.readline() for _ in written]
assert lines == written, [len(line) for line in lines]
print(f"rsyslog has shipped all {len(written)} lines unchanged")
