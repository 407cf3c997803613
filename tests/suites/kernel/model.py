"""Which results POSIX allows, given the order in which calls returned.

The model is a set of possible states. The changes of one round may take effect in any order that
explains their results. A call that only looks may see any state on the way, byte by byte.

It allows three things that a local file system does not (docs/reference/limits.md):

- A store to a mapping reaches other mounts only with a sync, a close or the hand-over of a lock.
- A mount that has not asked about a file since another one truncated it may use the old length in a
  call that overlaps another call. The pages that such a call has read stay until the mount asks.
- A rename of a name to itself can see two files, if another call changes that name meanwhile.
"""

import copy
import itertools
from dataclasses import dataclass, field

from calls import FILLERS, MAPPED_BYTES, PAGE, Call, mount_of, pattern, uid_of

LOOKS = {"read", "sendfile", "splice", "load", "seek_end", "seek_data", "fstat", "stat", "list", "list_some"}
# These make the kernel ask for the length.
ASKS = {"read", "seek_end", "fstat"}

# These read pages without asking.
PAGE_READS = {"sendfile", "splice", "load", "store"}

with open("/proc/sys/fs/protected_regular") as setting:
    PROTECTS_REGULAR = int(setting.read()) > 0


class Undefined(Exception):
    """The call makes no sense in this state, or has no defined result. It is left out."""


def need(condition):
    if not condition:
        raise Undefined


@dataclass
class Store:
    """A byte that was stored to a mapping, and that other mounts need not see yet."""

    process: int
    older: frozenset
    # The locks whose next owner has to see it.
    released: frozenset = frozenset()


@dataclass
class File:
    uid: int
    mode: int
    content: bytearray = field(default_factory=bytearray)
    stores: dict = field(default_factory=dict)
    # By mount, the length from before another mount's truncation.
    old_lengths: dict = field(default_factory=dict)
    # The mounts whose kernels may have ignored the read that had the new end.
    crossed: set = field(default_factory=set)

    def forget_stores(self, is_over):
        self.stores = {at: store for at, store in self.stores.items() if not is_over(at, store)}

    def put(self, at, data):
        self.content.extend(bytes(max(0, at - len(self.content))))
        self.content[at : at + len(data)] = data
        self.forget_stores(lambda offset, _: at <= offset < at + len(data))

    def values(self, at, mount):
        store = self.stores.get(at)
        return {self.content[at], *(store.older if store and mount_of(store.process) != mount else ())}

    def is_plain(self, at, count, mount):
        return all(
            mount_of(self.stores[offset].process) == mount for offset in self.stores if at <= offset < at + count
        )


@dataclass
class Descriptor:
    file: int
    access: str
    is_mapped: bool = False
    locks: dict = field(default_factory=dict)


@dataclass
class State:
    """A method for each call that changes something. One that returns nothing has the result "ok"."""

    is_sticky: bool
    mounts: int
    names: dict = field(default_factory=dict)
    files: dict = field(default_factory=dict)
    descriptors: dict = field(default_factory=dict)
    asleep: object = None
    round: int = 0

    def descriptor(self, process, slot, *accesses):
        found = self.descriptors.get((process, slot))
        need(found and (not accesses or found.access in accesses))
        return found

    def file(self, process, slot, *accesses):
        return self.files[self.descriptor(process, slot, *accesses).file]

    def mapped(self, process, slot, *accesses):
        need(self.descriptor(process, slot).is_mapped)
        return self.file(process, slot, *accesses)

    def open(self, process, slot, name, access, how, mode):
        need((process, slot) not in self.descriptors)
        uid = uid_of(process)
        if name not in self.names:
            if how not in ("creat", "excl"):
                return "ENOENT"
            self.names[name] = (self.round, process)
            self.files[self.names[name]] = File(uid, mode)
        else:
            file = self.files[self.names[name]]
            if how == "excl":
                return "EEXIST"
            if how == "creat" and self.is_sticky and PROTECTS_REGULAR and file.uid not in (0, uid):
                return "EACCES"
            wanted = (4 if "r" in access else 0) | (2 if access != "r" or how == "trunc" else 0)
            if uid and (file.mode >> 6 if file.uid == uid else file.mode) & wanted != wanted:
                return "EACCES"
            if how == "trunc":
                self.cut(process, file, 0)
        self.descriptors[process, slot] = Descriptor(self.names[name], access)

    def close(self, process, slot):
        descriptor = self.descriptor(process, slot)
        if descriptor.access != "r":
            self.fsync(process, slot)
        del self.descriptors[process, slot]

    def write(self, process, slot, at, count, value):
        self.file(process, slot, "w", "rw").put(at, pattern(value, count))
        return count

    def append(self, process, slot, count, value, accesses=("a", "ra")):
        file = self.file(process, slot, *accesses)
        need(len(file.content) + count <= MAPPED_BYTES)
        file.put(len(file.content), pattern(value, count))
        return count

    def write_at_end(self, process, slot, count, value):
        self.append(process, slot, count, value, ("w", "rw"))
        return len(self.file(process, slot).content) - count

    def copy(self, process, slot, at, count, to_slot, to):
        source, target = self.file(process, slot, "r", "rw", "ra"), self.file(process, to_slot, "w", "rw")
        need(source is not target and source.is_plain(at, count, mount_of(process)))
        need(mount_of(process) not in source.crossed)
        data = source.content[at : at + count]
        if data:
            target.put(to, data)
        return len(data)

    def cut(self, process, file, to):
        for mount in range(self.mounts):
            if to < len(file.content) and mount != mount_of(process):
                file.old_lengths[mount] = max(len(file.content), file.old_lengths.get(mount, 0))
        del file.content[to:]
        file.forget_stores(lambda at, _: at >= to)
        file.put(to, b"")

    def truncate(self, process, slot, to):
        self.cut(process, self.file(process, slot, "w", "rw", "a", "ra"), to)

    def allocate(self, process, slot, at, count):
        self.file(process, slot, "w", "rw").put(at + count, b"")

    def punch(self, process, slot, at, count):
        file = self.file(process, slot, "w", "rw")
        if at < len(file.content):
            file.put(at, bytes(min(count, len(file.content) - at)))

    def fsync(self, process, slot):
        self.file(process, slot).forget_stores(lambda _, store: mount_of(store.process) == mount_of(process))

    def mmap(self, process, slot):
        descriptor = self.descriptor(process, slot, "r", "rw", "ra")
        need(not descriptor.is_mapped)
        descriptor.is_mapped = True

    def munmap(self, process, slot):
        self.mapped(process, slot)
        self.descriptor(process, slot).is_mapped = False

    def store(self, process, slot, at, count, value):
        file = self.mapped(process, slot, "rw", "ra")
        # No kernel tells which of two mounts has stored to a byte last.
        need(at + count <= len(file.content) and file.is_plain(at, count, mount_of(process)))
        older = [frozenset(file.values(offset, None)) for offset in range(at, at + count)]
        file.put(at, pattern(value, count))
        file.stores.update({at + offset: Store(process, values) for offset, values in enumerate(older)})
        return count

    def msync(self, process, slot):
        self.mapped(process, slot, "rw", "ra")
        self.fsync(process, slot)

    def lock(self, process, slot, family, kind):
        accesses = () if family == "flock" else ("r", "rw", "ra") if kind == "shared" else ("w", "rw", "a", "ra")
        descriptor = self.descriptor(process, slot, *accesses)
        # A mount that sleeps may decide about the file's locks.
        need(family not in descriptor.locks and self.asleep is None)
        held = {other.locks.get(family) for other in self.descriptors.values() if other.file == descriptor.file}
        if "exclusive" in held or (kind == "exclusive" and "shared" in held):
            return "EAGAIN"
        descriptor.locks[family] = kind
        for file in self.files.values():
            file.forget_stores(
                lambda _, store: descriptor.file in store.released and mount_of(store.process) != mount_of(process)
            )

    def unlock(self, process, slot, family):
        descriptor = self.descriptor(process, slot)
        need(descriptor.locks.pop(family, None))
        for file in self.files.values():
            for store in file.stores.values():
                if store.process == process:
                    store.released |= {descriptor.file}

    def is_protected(self, process, name):
        uid = uid_of(process)
        return self.is_sticky and name in self.names and uid not in (0, self.files[self.names[name]].uid)

    def unlink(self, process, name):
        if name not in self.names:
            return "ENOENT"
        if self.is_protected(process, name):
            return "EPERM"
        del self.names[name]

    def rename(self, process, name, to):
        if name not in self.names:
            return "ENOENT"
        if self.names[name] == self.names.get(to):
            return None
        if self.is_protected(process, name) or self.is_protected(process, to):
            return "EPERM"
        self.names[to] = self.names.pop(name)

    def link(self, process, name, to):
        need(uid_of(process) == 0)
        if name not in self.names or to in self.names:
            return "EEXIST" if name in self.names else "ENOENT"
        self.names[to] = self.names[name]

    def chmod(self, process, name, mode):
        if name not in self.names:
            return "ENOENT"
        file = self.files[self.names[name]]
        if uid_of(process) not in (0, file.uid):
            return "EPERM"
        file.mode = mode

    def kill(self, process):
        self.descriptors = {key: value for key, value in self.descriptors.items() if key[0] != process}

    def sleep(self, process):
        """Its mount syncs everything, and is stopped until it wakes."""
        need(self.asleep is None)
        self.asleep = mount_of(process)
        for owner, slot in self.descriptors:
            if mount_of(owner) == self.asleep:
                self.fsync(owner, slot)

    def wake(self, process):
        need(self.asleep is not None)
        self.asleep = None

    def move(self, process, options):
        """The files move to another tier, unless they are open for writing. Nothing else changes."""
        need(self.asleep is None)

    def apply(self, call):
        need(mount_of(call.process) != self.asleep or call.name == "wake")
        result = getattr(self, call.name)(call.process, **call.arguments)
        return "ok" if result is None else result

    def subject(self, call):
        """The file at which a call looks."""
        need(mount_of(call.process) != self.asleep)
        if "slot" not in call.arguments:
            return self.names.get(call.arguments.get("name"))
        if call.name == "load":
            self.mapped(call.process, call.arguments["slot"])
        reads = call.name in ("read", "sendfile", "splice")
        accesses = ("r", "rw", "ra") if reads else ()
        return self.descriptor(call.process, call.arguments["slot"], *accesses).file


def sees(states, call, result, old_length=0):
    """Whether a call that looks may have this result while the file system goes through these states."""
    arguments, mount = call.arguments, mount_of(call.process)
    if call.name == "list_some":
        return result == "ok"
    if call.name == "list":
        listed = [{*state.names, *FILLERS} for state in states]
        names = result["names"] if isinstance(result, dict) else []
        return set.intersection(*listed) <= set(names) <= set.union(*listed)
    subjects = {state.subject(call) for state in states}
    if result == "ENOENT" or subjects == {None}:
        return result == "ENOENT" and None in subjects
    found = [(state, key) for state in states for key in subjects if key in state.files]
    files = [state.files[key] for state, key in found]
    shortest = min(len(file.content) for file in files)
    longest = max(old_length, *(len(file.content) for file in files))
    at, count = arguments.get("at", 0), arguments.get("count", 0)

    def values(offset):
        within = [file.values(offset, mount) for file in files if offset < len(file.content)]
        # A read that overlaps a truncation gets zeros on a local file system too.
        is_cut = old_length or any(offset >= len(b.content) < len(a.content) for a, b in zip(files, files[1:]))
        return set().union(*within, {0} if is_cut or (call.name == "load" and offset >= shortest) else ())

    if call.name == "seek_data":
        end = longest if result == "ENXIO" else result
        is_hole = isinstance(end, int) and all(0 in values(offset) for offset in range(at, min(end, shortest)))
        return is_hole and (result == "ENXIO" or at <= end < longest)
    if result == "EFAULT":
        return call.name == "load" and at // PAGE * PAGE >= shortest
    if not isinstance(result, dict):
        return False
    if "data" in result:
        data = bytes.fromhex(result["data"])
        if call.name == "load":
            fits = at // PAGE * PAGE < longest
        else:
            fits = max(0, min(count, shortest - at)) <= len(data) <= max(0, min(count, longest - at))
        is_quick = data == files[0].content[at : at + len(data)]
        return fits and (is_quick or all(byte in values(at + offset) for offset, byte in enumerate(data)))
    shown = {"mode": {file.mode for file in files}, "uid": {file.uid for file in files}}
    shown["links"] = {list(state.names.values()).count(key) for state, key in found}
    return shortest <= result["size"] <= longest and all(result[key] in shown[key] for key in shown if key in result)


def may_see_two_files(states: list[State], call: Call) -> bool:
    """The kernel looks up each name of a rename, and checks the sticky bit unless it finds one file."""
    name = call.arguments.get("name")
    return (
        call.name == "rename"
        and name == call.arguments["to"]
        and len({state.names.get(name) for state in states}) > 1
        and any(state.is_protected(call.process, name) for state in states)
    )


class Model:
    def __init__(self, is_sticky, mounts):
        self.states = [State(is_sticky, mounts)]
        # Results that only the old length explains.
        self.excused = 0

    def courses(self, calls):
        """For each state and order of the changes: the states on the way, and the results by process."""
        changes = [call for call in calls if call.name not in LOOKS]
        for first in self.states:
            for order in itertools.permutations(changes):
                way, results = [first], {}
                for call in order:
                    way.append(copy.deepcopy(way[-1]))
                    results[call.process] = way[-1].apply(call)
                for call, state in itertools.product(calls, way):
                    if call.name in LOOKS:
                        state.subject(call)
                yield way, results
                for call in changes:
                    if may_see_two_files(way, call):
                        yield way, {**results, call.process: "EPERM"}

    def plan(self, calls):
        """The calls of this round that have a defined result, and their courses."""
        chosen, courses = [], []
        for call in calls:
            try:
                need(all(call.process != other.process for other in chosen))
                courses = list(self.courses([*chosen, call]))
                chosen.append(call)
            except Undefined:
                pass
        return chosen, courses

    def accepts(self, calls, courses, results):
        """Goes on with the states that explain these results. Returns whether there are any."""
        looks = [call for call in calls if call.name in LOOKS]
        explained = [way for way, expected in courses if all(results[key] == expected[key] for key in expected)]
        # Each mount may see two changes of one round in an order of its own, before both have returned.
        around = {id(way[0]): [] for way in explained}
        for way in explained:
            around[id(way[0])].extend(way)

        def fitting(is_lenient):
            def fits(way, call):
                file = way[0].files.get(way[0].subject(call))
                mount = mount_of(call.process)
                may_be_old = file and (len(calls) > 1 or (call.name in PAGE_READS and mount in file.crossed))
                old_length = file.old_lengths.get(mount, 0) if may_be_old and is_lenient else 0
                return sees(around[id(way[0])], call, results[call.process], old_length)

            return [way[-1] for way in explained if all(fits(way, call) for call in looks)]

        states = fitting(False)
        if not states:
            states = fitting(True)
            self.excused += bool(states)
        if not states:
            return False
        self.states = [state for at, state in enumerate(states) if state not in states[:at]]
        for state in self.states:
            state.round += 1
            for call in calls:
                descriptor = state.descriptors.get((call.process, call.arguments.get("slot")))
                file, mount = descriptor and state.files[descriptor.file], mount_of(call.process)
                if not file or mount not in file.old_lengths:
                    continue
                if len(calls) > 1 and call.name in PAGE_READS | {"read"}:
                    file.crossed.add(mount)
                elif len(calls) == 1 and call.name in ASKS and descriptor.access != "ra":
                    del file.old_lengths[mount]
                    file.crossed.discard(mount)
        return True

    def expectation(self, calls, courses):
        """What the failed round should have returned, for people."""
        way, results = courses[0]
        lines = [f"{call}: {results[call.process]}" for call in calls if call.process in results]
        for call in calls:
            file = way[-1].files.get(way[-1].subject(call)) if call.name in LOOKS else None
            if file:
                at = call.arguments.get("at", 0)
                data = file.content[at : at + call.arguments.get("count", 0)]
                lines.append(f"{call}: {len(file.content)} bytes, mode {file.mode:o}, data {data.hex()}")
        return lines
