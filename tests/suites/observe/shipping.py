"""rsyslog ships a mount's log with the example in monitoring/, to a receiver that starts late."""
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
time.sleep(2)
signal.alarm(60)
with socket.create_server(("127.0.0.1", port)) as server, server.accept()[0].makefile() as received:
    subprocess.run(["umount", logged], check=True)
    time.sleep(2)
    with open("mount.log") as file:
        written = file.readlines()
    assert len(written) > 1 and [received.readline() for _ in written] == written
assert {json.loads(line)["role"] for line in written} == {"mount"}
print(f"rsyslog has shipped all {len(written)} lines unchanged")
