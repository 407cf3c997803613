"""What the scripts here share. They get: the dfs program, and a development cluster's directory and
mount point. tests/tests/e2e/observe.rs runs them."""
import atexit, json, os, signal, socket, subprocess, sys, tempfile, time

DFS, DATA, MOUNT = sys.argv[1:4]
os.environ["DFS_CLUSTER"] = f"{DATA}/cluster.toml"
LOCAL = tempfile.mkdtemp(dir=os.path.dirname(DATA))
os.chdir(LOCAL)
signal.signal(signal.SIGALRM, lambda *_: sys.exit("no answer in time"))


def dfs(line, codes=(0,)):
    done = subprocess.run([DFS, *line.split()], capture_output=True, text=True, timeout=90)
    assert done.returncode in codes, f"dfs {line}: {done}"
    return done.stdout


def ask(line):
    return json.loads(dfs(line + " -o json", codes=(0, 3)))


def dev(line):
    return dfs(f"dev {line} --data {DATA}")


def pid(name):
    return next(it["pid"] for it in json.loads(dev("ps -o json")) if it["name"] == name)


def start(*command, **options):
    """Starts a program, which ends with this script at the latest."""
    child = subprocess.Popen(command, text=True, **options)
    atexit.register(child.kill)
    return child


def mount(name, arguments=""):
    path = f"{LOCAL}/{name}"
    os.mkdir(path)
    dfs(f"mount {path} {arguments}")
    atexit.register(subprocess.run, ["umount", "-l", path], capture_output=True)
    return path


def user(name):
    """Adds a user, and returns the arguments for a mount of theirs."""
    dfs(f"user add {name} --to {LOCAL}/{name}.home")
    return f"--cluster {LOCAL}/{name}.home/cluster.toml"


def until(what, test, seconds=30):
    end = time.monotonic() + seconds
    while not (found := test()):
        assert time.monotonic() < end, f"{what}: not within {seconds} s"
        time.sleep(0.2)
    return found


def heal():
    until("health", lambda: ask("status")["health"] == "ok", 90)


def write(path, size=4096):
    with open(path, "wb") as file:
        file.write(b"x" * size)
        file.flush()
        os.fsync(file.fileno())


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


class Paused:
    def __init__(self, *pids):
        self.pids = pids

    def __enter__(self):
        for it in self.pids:
            os.kill(it, signal.SIGSTOP)

    def __exit__(self, *_):
        for it in self.pids:
            os.kill(it, signal.SIGCONT)
