"""Random programs. Each uses a random part of the calls, so that rare combinations get their turn."""

import random

from calls import MAPPED_BYTES, PAGE, PROCESSES_PER_MOUNT, Call, Program, mount_of

NAMES = ["f", "g", "h"]
SLOTS = 3
# Shorter files are not erasure-coded.
CODED_BYTES = 17 * PAGE

LOOKS = ["read", "sendfile", "splice", "load", "seek_end", "seek_data", "fstat", "stat", "list", "list_some"]
# Changes that take effect at one instant, and may therefore run beside each other.
ATOMIC = ["write", "append", "store", "truncate", "allocate", "punch", "open", "unlink", "rename", "chmod", "lock"]
OTHERS = ["write_at_end", "copy", "fsync", "msync", "mmap", "munmap", "unlock", "close", "link", "kill"]
# Several calls, as programs often combine them.
HABITS = ["locked_append", "locked_store", "store_in_listing", "rival_creations", "rival_removals", "copy_after_cut"]
KINDS = LOOKS + ATOMIC + OTHERS + HABITS


class Generator:
    def __init__(self, seed, mounts, kinds, has_tiers=False):
        self.random = random.Random(seed)
        self.processes = PROCESSES_PER_MOUNT * self.random.randint(2, mounts)
        self.kinds = kinds or [kind for kind in KINDS if self.random.random() < 0.6]
        self.rounds = []
        self.has_tiers = has_tiers

    def offset(self):
        """Often near the border of a page."""
        page = self.random.randrange(4) * PAGE
        return max(0, page + self.random.choice([0, 1, -1, self.random.randrange(40), self.random.randrange(PAGE)]))

    def call(self, kind, process=None, /, **fixed):
        draw = self.random
        at = self.offset()
        in_page = min(draw.randint(1, 40), PAGE - at % PAGE)
        count = draw.choice([draw.randint(1, 40), PAGE, draw.randint(1, 3 * PAGE)])
        slot, value, mode = draw.choice([0, 0, 0, 1, 2]), draw.randrange(255), draw.choice([0o600, 0o644, 0o666, 0o666])
        name, to = draw.choice([NAMES[0], *NAMES]), draw.choice(NAMES)
        family = draw.choice(["flock", "record"])
        everything = draw.choice([{"at": at, "count": count}, {"at": 0, "count": MAPPED_BYTES}])
        arguments = {
            "open": {
                "slot": draw.randrange(SLOTS),
                "name": name,
                "access": draw.choice(["r", "w", "rw", "rw", "a", "ra"]),
                "how": draw.choice(["", "", "creat", "creat", "excl", "trunc"]),
                "mode": mode,
            },
            **dict.fromkeys(["read", "sendfile", "splice"], {"slot": slot, **everything}),
            "load": {"slot": slot, "at": at // PAGE * PAGE, "count": PAGE},
            "store": {"slot": slot, "at": at, "count": in_page, "value": value},
            "write": {"slot": slot, "at": at, "count": count, "value": value},
            **dict.fromkeys(["append", "write_at_end"], {"slot": slot, "count": count % 1500 + 1, "value": value}),
            "copy": {"slot": slot, "at": at, "count": count, "to_slot": draw.randrange(SLOTS), "to": self.offset()},
            "seek_data": {"slot": slot, "at": at},
            "truncate": {"slot": slot, "to": at},
            **dict.fromkeys(["allocate", "punch"], {"slot": slot, "at": at, "count": count}),
            "lock": {"slot": slot, "family": family, "kind": draw.choice(["shared", "exclusive"])},
            "unlock": {"slot": slot, "family": family},
            **dict.fromkeys(["stat", "unlink"], {"name": name}),
            **dict.fromkeys(["rename", "link"], {"name": name, "to": to}),
            "chmod": {"name": name, "mode": mode},
            **dict.fromkeys(["list", "list_some", "kill", "sleep", "wake", "move"], {}),
        }.get(kind, {"slot": slot})
        return Call(draw.randrange(self.processes) if process is None else process, kind, {**arguments, **fixed})

    def add(self, kind, process=None, /, **fixed):
        self.rounds.append([self.call(kind, process, **fixed)])

    def race(self, calls):
        def atomic(call):
            # The kernel splits a write at the borders of pages.
            if call.name == "write":
                call.arguments["count"] = min(call.arguments["count"], PAGE - call.arguments["at"] % PAGE)
            return call._replace(delay=round(self.random.choice([0, 0.001, 0.004]) * self.random.random(), 5))

        # The kernel can take two equal renames for two names of one file (docs/reference/limits.md).
        unlike = [call for at, call in enumerate(calls) if all(call[1:3] != other[1:3] for other in calls[:at])]
        self.rounds.append([atomic(call) for call in unlike])

    def elsewhere(self, process):
        return self.random.choice([other for other in range(self.processes) if mount_of(other) != mount_of(process)])

    def open_everywhere(self, process, slot, name):
        self.add("close", process, slot=slot)
        self.add("open", process, slot=slot, name=name, access="rw", how="creat", mode=0o666)
        self.add("mmap", process, slot=slot)

    def locked_append(self, process):
        for _ in range(self.random.randint(1, 6)):
            self.add("lock", process, slot=0, family="flock", kind="exclusive")
            self.add("write_at_end", process, slot=0, count=self.random.randint(1, 40))
            self.add("fsync", process, slot=0)
            self.add("unlock", process, slot=0, family="flock")
            process = self.elsewhere(process)

    def locked_store(self, process):
        family, slot = self.random.choice(["flock", "record"]), self.random.choice([0, 0, 1])
        store = self.call("store", process, slot=0)
        load = {"slot": 0, "at": store.arguments["at"] // PAGE * PAGE}
        other = self.elsewhere(process)
        self.add("load", other, **load)
        self.add("lock", process, slot=slot, family=family, kind="exclusive")
        self.rounds.append([store])
        self.add("unlock", process, slot=slot, family=family)
        self.add("lock", other, slot=slot, family=family, kind="exclusive")
        self.add("load", other, **load)
        self.add("unlock", other, slot=slot, family=family)

    def store_in_listing(self, process):
        store = self.call("store", process, slot=0)
        at, count = store.arguments["at"], store.arguments["count"]
        self.add("truncate", process, slot=0, to=self.random.randint(0, at))
        self.add("list_some", process)
        self.add("truncate", process, slot=0, to=at + count)
        self.rounds.append([store])
        for _ in range(3):
            self.add("list_some", process)
        self.add("msync", process, slot=0)
        self.add("read", process, slot=0, at=at, count=count)

    def copy_after_cut(self, process):
        other = self.elsewhere(process)
        self.add("write", process, slot=0, at=4 * PAGE, count=PAGE)
        self.add("truncate", other, slot=0)
        self.add(self.random.choice(["sendfile", "splice"]), process, slot=0, at=0, count=MAPPED_BYTES)

    def rival_creations(self, process):
        rivals, name = [process, self.elsewhere(process)], NAMES[-1]
        self.add("unlink", 0, name=name)
        for rival in rivals:
            self.add("close", rival, slot=2)
        how = self.random.choice(["creat", "excl"])
        self.race([self.call("open", rival, slot=2, name=name, how=how) for rival, how in zip(rivals, ["creat", how])])

    def rival_removals(self, process):
        rivals = [process, self.elsewhere(process)]
        for rival, name in zip(rivals, NAMES[1:]):
            self.add("unlink", 0, name=name)
            self.add("close", rival, slot=2)
            self.add("open", rival, slot=2, name=name, how="excl")
        replace = self.call("rename", rivals[1], name=NAMES[2], to=NAMES[1])
        self.race([self.call("unlink", process, name=NAMES[1]), replace])

    def move(self) -> None:
        """Only readers keep the files open while they move, and then the writers return."""
        draw, name = self.random, NAMES[0]
        options = draw.choice([["--erasure-coding"], ["--erasure-coding"], ["--to", "ssd"], ["--to", "hdd"]])
        for process in range(self.processes):
            for slot in range(SLOTS):
                self.add("close", process, slot=slot)
        self.open_everywhere(0, 0, name)
        if options == ["--erasure-coding"]:
            self.add("write", 0, slot=0, at=draw.choice([0, self.offset()]), count=CODED_BYTES)
        self.add("close", 0, slot=0)
        readers = [process for process in range(self.processes) if draw.random() < 0.5]
        for process in readers:
            self.add("open", process, slot=0, name=name, access="r", how="")
            self.add("mmap", process, slot=0)
        self.add("move", 0, options=options)
        for process in range(self.processes):
            self.add(draw.choice(LOOKS), process)
            if process not in readers or draw.random() < 0.5:
                self.open_everywhere(process, 0, name)
        # Appends need a short file.
        if draw.random() < 0.5:
            self.add("truncate", draw.randrange(self.processes), slot=0)

    def step(self):
        draw = self.random
        kind = draw.choice(self.kinds)
        if kind in HABITS:
            return getattr(self, kind)(draw.randrange(self.processes))
        if kind == "kill" and draw.random() < 0.8:
            return None
        looks = [self.call(kind) for kind in draw.sample(self.kinds, min(4, len(self.kinds))) if kind in LOOKS]
        rivals = [self.call(kind) for kind in draw.choices(self.kinds) if kind in ATOMIC]
        if kind in ATOMIC + LOOKS and draw.random() < 0.4:
            self.race([self.call(kind), *rivals, *looks])
        else:
            self.add(kind)
        # Most changes are worth a look.
        self.rounds.extend([call] for call in looks[:2] if kind not in LOOKS)
        return None

    def program(self, steps, with_sleep):
        for slot, name in enumerate(NAMES[:2]):
            for process in range(self.processes):
                if slot == 0 or self.random.random() < 0.5:
                    self.open_everywhere(process, slot, name)
            if slot == 0:
                self.add("write", 0, slot=0, at=0, count=self.offset() + 1)
        sleeps_at = self.random.randrange(steps) if with_sleep else None
        moves_at = [steps // 6, steps // 2] if self.has_tiers else []
        for step in range(steps):
            if step in moves_at:
                self.move()
            if sleeps_at is not None and step in (sleeps_at, sleeps_at + 8):
                self.add("sleep" if step == sleeps_at else "wake")
            self.step()
        self.add("wake")
        for process in range(0, self.processes, PROCESSES_PER_MOUNT):
            self.add("fsync", process, slot=0)
        for process in range(0, self.processes, PROCESSES_PER_MOUNT):
            self.add("read", process, slot=0, at=0, count=MAPPED_BYTES)
        return Program(self.random.random() < 0.3, self.rounds)
