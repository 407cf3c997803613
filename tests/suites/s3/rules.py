"""A naive model of a bucket: its files, and who may do what with them. It sends no request.

Paths are keys. That of a directory ends with a slash, and that of the bucket is empty. No user is
in another's group, so only the mode's bits for the owner and for others count.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from harness import ANONYMOUS

R, W, X = 4, 2, 1


@dataclass
class Node:
    owner: str
    mode: int
    content: bytes | None = None
    metadata: dict = field(default_factory=dict)
    tags: dict = field(default_factory=dict)
    # Gives users `all`, `read` or `none`.
    access_list: dict | None = None
    canned_acl: str | None = None
    is_implicit: bool = False

    def mode_allows(self, user, bits):
        return (self.mode >> 6 if user == self.owner else self.mode) & bits == bits

    def set_canned_acl(self, acl):
        if acl == "private":
            self.mode, self.canned_acl = self.mode & 0o700, None
        elif acl:
            self.canned_acl = acl
            self.mode |= 0 if self.content is None else R


def above(path):
    """The directories that lead to a path, from the bucket down."""
    return [path[:end] for end in range(len(path)) if end == 0 or path[end - 1] == "/"]


def matches(pattern, path):
    return path.startswith(pattern[:-1]) if pattern.endswith("*") else path == pattern


class BucketModel:
    def __init__(self, name, owner):
        self.name, self.owner = name, owner
        self.nodes = {"": Node(owner, 0o755)}
        # Each entry is a user or `*`, an action, and a pattern of keys.
        self.policy = []
        self.block = []
        # The owner has made an object public since the last `dfs acl set`.
        self.is_passable = False

    def files(self):
        return sorted(path for path, node in self.nodes.items() if node.content is not None)

    def directories_to(self, path):
        return [directory for directory in above(path) if directory in self.nodes]

    def list_holder(self, path):
        """The directory whose access list governs the path."""
        holders = [it for it in [*above(path), path] if it in self.nodes and self.nodes[it].access_list]
        return holders[-1] if holders else None

    def list_allows(self, user, path, bits):
        holder = self.list_holder(path)
        entry = "all" if holder is None else self.nodes[holder].access_list.get(user)
        return entry == "all" or (entry == "read" and not bits & W)

    def ordinary(self, user, path, bits):
        """Whether modes and lists allow this, without any grant. A missing path needs only the way to it."""
        needs = [(directory, X) for directory in self.directories_to(path)]
        needs += [(path, bits)] if path in self.nodes else []
        return user != ANONYMOUS and all(
            self.nodes[at].mode_allows(user, need) and self.list_allows(user, at, need) for at, need in needs
        )

    def may_change_name(self, user, path):
        return self.ordinary(user, self.directories_to(path)[-1], W | X)

    def grants(self, user):
        names = [user] if "RestrictPublicBuckets" in self.block else [user, "*"]
        found = [(action, pattern) for name, action, pattern in self.policy if name in names]
        acls = ["public-read"] if user == ANONYMOUS else ["public-read", "authenticated-read"]
        top = self.nodes[""]
        passes = self.is_passable or (top.mode_allows(user, X) and self.list_allows(user, "", R))
        for path, node in self.nodes.items():
            is_reached = passes or not path or any(matches(pattern, path) for _, pattern in found)
            if node.canned_acl in acls and is_reached and "IgnorePublicAcls" not in self.block:
                found.append(("get", path) if path else ("list", "*"))
        return [] if (self.nodes[""].access_list or {}).get(user) == "none" else found

    def is_open_to(self, user, path):
        """Whether nothing below the bucket stops a grant on its way to the path."""
        return all(
            self.nodes[at].mode_allows(user, X if at.endswith("/") else R)
            and (not self.list_holder(at) or self.list_allows(user, at, R))
            for at in [*above(path), path]
            if at and at in self.nodes
        )

    def granted(self, user, action, path):
        is_named = any(it == action and matches(pattern, path) for it, pattern in self.grants(user))
        if not is_named or not self.is_open_to(user, path):
            return False
        return action in ("get", "list") or all(
            (self.nodes[at].owner == self.owner or self.nodes[at].mode_allows(user, W))
            and (not self.list_holder(at) or self.list_allows(user, at, W))
            for at in (self.directories_to(path)[-1], path)
            if at in self.nodes
        )

    def may_get(self, user, key):
        return self.ordinary(user, key, R) or self.granted(user, "get", key)

    def may_list(self, user, directory):
        return self.ordinary(user, directory, R | X) or self.granted(user, "list", directory)

    def may_put(self, user, key):
        return (self.may_change_name(user, key) and self.ordinary(user, key, W)) or self.granted(user, "put", key)

    def may_delete(self, user, key):
        return self.may_change_name(user, key) or self.granted(user, "delete", key)

    def is_closed(self, path):
        node = self.nodes[path]
        return not node.mode & (X if node.content is None else R) or node.access_list is not None

    def is_private_to(self, user):
        top = self.nodes[""]
        return (self.owner, top.mode) == (user, 0o700) and not self.policy and not top.canned_acl

    def owner_of_new(self, user, path):
        directory = self.nodes[self.directories_to(path)[-1]]
        return user if directory.mode_allows(user, W) else directory.owner

    def owner_after_put(self, user, key, acl):
        if key in self.nodes:
            return self.nodes[key].owner
        return user if acl == "private" else self.owner_of_new(user, key)

    def create(self, user, key, acl=None):
        """Returns the key's file, which is new unless it existed."""
        for directory in above(key):
            if directory not in self.nodes:
                self.nodes[directory] = Node(self.owner_of_new(user, directory), 0o755, is_implicit=True)
        return self.nodes.setdefault(key, Node(self.owner_after_put(user, key, acl), 0o644, b""))

    def is_prunable(self, directory):
        node = self.nodes[directory]
        is_empty = not any(directory in above(path) for path in self.nodes)
        return is_empty and node.is_implicit and node.mode == 0o755 and node.access_list is None
