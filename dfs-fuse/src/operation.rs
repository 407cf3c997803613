//! The kernel's requests by name, as logs and metrics show them.

use dfs_metrics::MountOperation;

macro_rules! operations {
    ($($operation:ident = $name:literal, $class:expr;)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum Operation {
            $($operation,)*
        }

        impl Operation {
            pub(crate) const fn name(self) -> &'static str {
                match self {
                    $(Self::$operation => $name,)*
                }
            }

            /// The class in which it is measured. `None`: its duration says nothing, because it
            /// waits for other programs or no program waits for it.
            pub(crate) const fn class(self) -> Option<MountOperation> {
                match self {
                    $(Self::$operation => $class,)*
                }
            }
        }
    };
}

operations! {
    Access = "access", Some(MountOperation::Getattr);
    CopyFileRange = "copy_file_range", Some(MountOperation::Write);
    Create = "create", Some(MountOperation::Create);
    Fallocate = "fallocate", Some(MountOperation::Write);
    Flush = "flush", Some(MountOperation::Flush);
    Fsync = "fsync", Some(MountOperation::Fsync);
    Fsyncdir = "fsyncdir", Some(MountOperation::Fsync);
    Getattr = "getattr", Some(MountOperation::Getattr);
    Getlk = "getlk", None;
    Getxattr = "getxattr", Some(MountOperation::Getxattr);
    Link = "link", Some(MountOperation::Create);
    Listxattr = "listxattr", Some(MountOperation::Getxattr);
    Lookup = "lookup", Some(MountOperation::Lookup);
    Lseek = "lseek", Some(MountOperation::Read);
    Mkdir = "mkdir", Some(MountOperation::Create);
    Mknod = "mknod", Some(MountOperation::Create);
    Open = "open", Some(MountOperation::Open);
    Read = "read", Some(MountOperation::Read);
    Readdir = "readdir", Some(MountOperation::Readdir);
    Readdirplus = "readdirplus", Some(MountOperation::Readdir);
    Readlink = "readlink", Some(MountOperation::Getattr);
    Release = "release", None;
    Removexattr = "removexattr", Some(MountOperation::Setattr);
    Rename = "rename", Some(MountOperation::Rename);
    Rmdir = "rmdir", Some(MountOperation::Remove);
    Setattr = "setattr", Some(MountOperation::Setattr);
    Setlk = "setlk", None;
    Setxattr = "setxattr", Some(MountOperation::Setattr);
    Statfs = "statfs", Some(MountOperation::Getattr);
    Symlink = "symlink", Some(MountOperation::Create);
    Tmpfile = "tmpfile", Some(MountOperation::Create);
    Unlink = "unlink", Some(MountOperation::Remove);
    Write = "write", Some(MountOperation::Write);
}
