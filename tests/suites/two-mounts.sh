# What programs do to share files, from processes on two mounts at the same time.

mkdir other
"$DFS" mount --cluster "$DATA/cluster.toml" --log-file "$PWD/other.log" other
trap 'umount -l other' EXIT
export GIT_CONFIG_GLOBAL=/dev/null GIT_{AUTHOR,COMMITTER}_{NAME=test,EMAIL=test@localhost}
python3 - "$MOUNT" "$PWD/other" ${CASES:-} << 'PYTHON'
import contextlib, errno, fcntl, mailbox, mmap, multiprocessing, os, random, signal
import subprocess, sys, time

mounts, wanted = sys.argv[1:3], sys.argv[3:]
ROUNDS = int(os.environ.get("ROUNDS", 40))
cases = []

def case(function):
    cases.append(function)

def together(name, *workers):
    """Runs each worker once on each mount, in the directory of the case, with its own number."""
    def run(worker, number):
        os.chdir(f"{mounts[number % 2]}/{name}")
        random.seed(number)
        signal.alarm(300)
        worker(number)
    twice = [worker for worker in workers for _ in mounts]
    fork = multiprocessing.get_context("fork")
    processes = [fork.Process(target=run, args=(work, at)) for at, work in enumerate(twice)]
    for process in processes:
        process.start()
    while any(process.exitcode is None for process in processes):
        if any(process.exitcode for process in processes):
            break
        time.sleep(0.05)
    failed = any(process.exitcode for process in processes)
    for process in processes:
        process.kill()
    assert not failed, name

def read(path):
    with open(path) as file:
        return file.read()

def write(path, text, mode="w"):
    with open(path, mode) as file:
        file.write(text)

@contextlib.contextmanager
def allowing(*codes):
    try:
        yield
    except OSError as error:
        if error.errno not in codes:
            raise

def lines(writers):
    return sorted(f"{number} {round}" for number in range(writers) for round in range(ROUNDS))

@case
def editors(name):
    """A file that is replaced by rename is always there, and always whole."""
    write("file", "0\n" * 3000)
    def save(number):
        for round in range(ROUNDS):
            write(f".swap-{number}", f"{number} {round}\n" * 3000)
            os.rename(f".swap-{number}", "file")
    def load(number):
        for _ in range(4 * ROUNDS):
            found = read("file").splitlines()
            assert len(found) == 3000 and len(set(found)) == 1, (len(found), set(found))
    together(name, save, load)
    assert os.listdir() == ["file"]

@case
def rotation(name):
    """Loggers that open the log for each line lose none while it is renamed."""
    def log(number):
        for round in range(ROUNDS):
            write("log", f"{number} {round}\n", "a")
    def rotate(number):
        for round in range(ROUNDS):
            with allowing(errno.ENOENT):
                os.rename("log", f"log.{number}.{round}")
            time.sleep(0.01)
    together(name, log, log, rotate)
    assert sorted("".join(map(read, os.listdir())).splitlines()) == lines(4)

@case
def copy_and_truncate(name):
    """A log that stays open, and is copied and truncated under a lock, gets no holes."""
    def log(number):
        with open("log", "ab", buffering=0) as file:
            for round in range(ROUNDS):
                fcntl.flock(file, fcntl.LOCK_SH)
                file.write(f"{number} {round}\n".encode())
                fcntl.flock(file, fcntl.LOCK_UN)
    def rotate(number):
        for round in range(ROUNDS // 4):
            with open("log", "a") as file:
                fcntl.flock(file, fcntl.LOCK_EX)
                write(f"log.{number}.{round}", read("log"))
                file.truncate(0)
    together(name, log, rotate)
    assert sorted("".join(map(read, os.listdir())).splitlines()) == lines(2)

@case
def mail_folders(name):
    """Each message that is delivered to a maildir is taken by exactly one reader."""
    mailbox.Maildir("box")
    def deliver(number):
        box = mailbox.Maildir("box")
        for round in range(ROUNDS):
            box.add(f"{number} {round}\n")
    def take(number):
        while len(os.listdir("box/cur")) < 2 * ROUNDS:
            for message in os.listdir("box/new"):
                try:
                    os.rename(f"box/new/{message}", f"box/cur/{message}")
                except FileNotFoundError:
                    continue
                write(f"taken-{number}", read(f"box/cur/{message}"), "a")
    together(name, deliver, take)
    taken = "".join(read(file) for file in os.listdir() if file != "box")
    assert sorted(taken.splitlines()) == lines(2)

def taken_once(name, make, remove):
    """One name is used again and again. Each time, exactly one worker can rename it."""
    def offer(number):
        for round in range(ROUNDS if number == 0 else 0):
            make("job")
            while os.path.exists("job") or not os.path.exists(f"done-{round}"):
                time.sleep(0.002)
        if number == 0:
            write("end", "")
    def take(number):
        while not os.path.exists("end"):
            try:
                os.rename("job", "taken")
            except FileNotFoundError:
                continue
            time.sleep(0.02)
            remove("taken")
            write(f"done-{sum(file.startswith('done') for file in os.listdir())}", "", "x")
    together(name, offer, take)

@case
def taken_files(name):
    taken_once(name, os.mknod, os.unlink)

@case
def taken_directories(name):
    taken_once(name, os.mkdir, os.rmdir)

def counts_under(name, lock, unlock):
    write("counter", "0")
    def count(number):
        write(f"own-{number}", "")
        for _ in range(ROUNDS // 2):
            while True:
                with allowing(errno.EEXIST):
                    lock(number)
                    break
                time.sleep(0.002)
            write("counter", str(int(read("counter")) + 1))
            unlock("lock")
    together(name, count, count)
    assert int(read("counter")) == 4 * (ROUNDS // 2)

@case
def lock_files(name):
    counts_under(name, lambda number: write("lock", str(number), "x"), os.unlink)

@case
def lock_directories(name):
    counts_under(name, lambda _: os.mkdir("lock"), os.rmdir)

@case
def lock_links(name):
    counts_under(name, lambda number: os.link(f"own-{number}", "lock"), os.unlink)

@case
def removed_directories(name):
    """A directory is removed only while it is empty, so nothing in it is ever lost."""
    def fill(number):
        for round in range(ROUNDS):
            while not os.path.exists(f"kept-{number}-{round}"):
                with allowing(errno.EEXIST):
                    os.mkdir("spool")
                try:
                    write(f"spool/{number}", f"{number} {round}\n")
                except FileNotFoundError:
                    continue
                os.rename(f"spool/{number}", f"kept-{number}-{round}")
    def remove(number):
        for _ in range(2 * ROUNDS):
            with allowing(errno.ENOENT, errno.ENOTEMPTY):
                os.rmdir("spool")
            time.sleep(0.005)
    together(name, fill, remove)
    kept = "".join(read(file) for file in os.listdir() if file != "spool")
    assert sorted(kept.splitlines()) == lines(2)

@case
def moved_directories(name):
    """Directories that are moved into each other never form a loop, and none is lost."""
    for directory in "abcd":
        os.mkdir(directory)
    def find():
        return [path for path, _, _ in os.walk(".")]
    def move(number):
        for _ in range(2 * ROUNDS):
            paths = find()
            source, target = random.choice(paths), random.choice(paths)
            with allowing(errno.ENOENT, errno.EINVAL):
                if source != ".":
                    os.rename(source, f"{target}/{os.path.basename(source)}")
    together(name, move, move)
    for mount in mounts:
        os.chdir(f"{mount}/{name}")
        assert sorted(map(os.path.basename, find())) == list(".abcd"), find()

@case
def listings(name):
    """A listing has every name once that stays, whatever comes and goes beside it."""
    stay = sorted(f"stays-{number}" for number in range(600))
    for file in stay:
        write(file, "")
    def churn(number):
        for round in range(2 * ROUNDS):
            write(f"goes-{number}-{round}", "")
            if round >= 10:
                os.unlink(f"goes-{number}-{round - 10}")
    def look(number):
        for _ in range(ROUNDS):
            assert sorted(file for file in os.listdir() if file.startswith("stays")) == stay
    together(name, churn, look)

@case
def created_and_removed(name):
    """Calls on a name that comes and goes fail only because it does not exist."""
    def create(number):
        for _ in range(2 * ROUNDS):
            write("file", "text", random.choice("aw"))
    def remove(number):
        for _ in range(2 * ROUNDS):
            with allowing(errno.ENOENT):
                os.unlink("file")
    def use(number):
        calls = [read, os.stat, os.utime, os.listxattr, lambda path: os.chmod(path, 0o600),
                 lambda path: os.truncate(path, 2), lambda path: os.link(path, f"{time.time_ns()}")]
        for _ in range(4 * ROUNDS):
            with allowing(errno.ENOENT):
                random.choice(calls)("file")
    together(name, create, remove, use)

@case
def releases(name):
    """A symbolic link that is replaced by rename always leads to a complete directory."""
    def release(directory):
        os.mkdir(directory)
        write(f"{directory}/version", directory)
        os.symlink(directory, f"{directory}.link")
        os.rename(f"{directory}.link", "current")
    release("first")
    def deploy(number):
        for round in range(ROUNDS):
            release(f"{number}-{round}")
    def serve(number):
        for _ in range(8 * ROUNDS):
            assert os.path.isdir(read("current/version"))
    together(name, deploy, serve)

@case
def one_tree(name):
    """mkdir -p and rm -rf succeed when several processes work on the same tree."""
    paths = [f"tree/{a}/{b}" for a in range(4) for b in range(ROUNDS // 4)]
    def make(number):
        subprocess.run(["mkdir", "-p", *paths], check=True)
        subprocess.run(["touch", *(f"{path}/file" for path in paths)], check=True)
    together(name, make, make)
    assert sum(len(files) for _, _, files in os.walk("tree")) == len(paths)
    def remove(number):
        subprocess.run(["rm", "-rf", "tree"], check=True)
    together(name, remove, remove)
    assert os.listdir() == []

@case
def followers(name):
    """A reader that follows a log gets every line once, and no zeros."""
    write("log", "")
    def log(number):
        with open("log", "ab", buffering=0) as file:
            for round in range(ROUNDS):
                file.write(f"{number} {round}\n".encode())
                time.sleep(0.005)
    def follow(number):
        found = b""
        with open("log", "rb", buffering=0) as file:
            while found.count(b"\n") < 2 * ROUNDS:
                found += file.read(4096)
                assert b"\0" not in found, found
        assert sorted(found.decode().splitlines()) == lines(2)
    together(name, log, follow)

@case
def starved_followers(name):
    """Nor do readers get zeros that keep losing their processor in the middle of a read."""
    write("log", "")
    def log(number):
        with open("log", "ab", buffering=0) as file:
            for round in range(50 * ROUNDS if number == 0 else 0):
                file.write(f"{round}\n".encode())
                time.sleep(0.002)
    def follow(policy, busy_s):
        def follower(number):
            os.sched_setaffinity(0, {min(os.sched_getaffinity(0))})
            os.sched_setscheduler(0, policy, os.sched_param(0))
            left = 50 * ROUNDS * (number % 2)
            with open("log", "rb", buffering=0) as file:
                while left:
                    found = file.read(65536)
                    left -= found.count(b"\n")
                    assert b"\0" not in found, found
                    until = time.monotonic() + busy_s
                    while found and time.monotonic() < until:
                        pass
        return follower
    together(name, log, follow(os.SCHED_OTHER, 0.01), *[follow(os.SCHED_IDLE, 0)] * 3)

def rewritten(name, flags):
    """A file that is truncated and written again never has zeros, whenever it is read."""
    write("file", "")
    def rewrite(number):
        for round in range(2 * ROUNDS if number == 0 else 0):
            write("file", "x" * random.randrange(10_000))
        write(f"end-{number}", "")
    def load(number):
        buffer = mmap.mmap(-1, 16384, mmap.MAP_PRIVATE)
        while not os.path.exists("end-0"):
            file = os.open("file", os.O_RDONLY | flags)
            found = buffer[:os.readv(file, [buffer])]
            os.close(file)
            assert 0 not in found, (number, len(found), found.index(0), found.count(0))
    together(name, rewrite, load)

@case
def rewritten_direct(name):
    rewritten(name, os.O_DIRECT)

@case
def rewritten_cached(name):
    rewritten(name, 0)

@case
def records(name):
    """Records in one page of a file that stays open are counted up under their own locks."""
    write("table", "0".rjust(8) * 4)
    def count(number):
        table = os.open("table", os.O_RDWR)
        for round in range(ROUNDS):
            at = (number + round) % 4 * 8
            fcntl.lockf(table, fcntl.LOCK_EX, 8, at)
            os.pwrite(table, b"%8d" % (int(os.pread(table, 8, at)) + 1), at)
            fcntl.lockf(table, fcntl.LOCK_UN, 8, at)
    together(name, count, count)
    assert sum(map(int, read("table").split())) == 4 * ROUNDS, read("table")

@case
def offsets(name):
    """Under a lock, a writer knows where its record goes."""
    def append(number):
        with open("log", "a+b", buffering=0) as file:
            for round in range(ROUNDS):
                record = f"{number} {round}\n".encode()
                fcntl.flock(file, fcntl.LOCK_EX)
                at = file.seek(0, os.SEEK_END)
                file.write(record)
                fcntl.flock(file, fcntl.LOCK_UN)
                assert os.pread(file.fileno(), len(record), at) == record
    together(name, append)

@case
def times(name):
    """What is written later is never older, so make sees what is out of date."""
    def build(number):
        own, other = f"file-{number}", f"file-{1 - number}"
        for round in range(number, ROUNDS, 2):
            while round and not os.path.exists(f"turn-{round}"):
                time.sleep(0.002)
            write(own, str(round))
            assert round == 0 or os.stat(own).st_mtime_ns >= os.stat(other).st_mtime_ns
            write(f"turn-{round + 1}", "")
    together(name, build)

@case
def one_work_tree(name):
    """git's own lock files keep commits in one work tree apart."""
    def git(*arguments):
        return subprocess.run(["git", *arguments], capture_output=True, text=True)
    git("init", "-q").check_returncode()
    def commit(number):
        for round in range(ROUNDS // 8):
            file = f"{number}-{round}"
            write(file, file)
            while git("add", file).returncode or git("commit", "-m", file, file).returncode:
                time.sleep(random.random() / 5)
    together(name, commit)
    git("fsck", "--strict").check_returncode()
    assert int(git("rev-list", "--count", "HEAD").stdout) == 2 * (ROUNDS // 8)
    assert git("status", "--short").stdout == ""

for function in cases:
    name = function.__name__
    if name in wanted or not wanted:
        os.mkdir(f"{mounts[0]}/{name}")
        os.chdir(f"{mounts[0]}/{name}")
        began = time.monotonic()
        function(name)
        print(f"{name}: {time.monotonic() - began:.1f} s", flush=True)
PYTHON
