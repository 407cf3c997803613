//! Answers to `stat(2)` and `statx(2)`. The kernel sends a request of its own kind if `statx(2)`
//! asks for the time of creation.

use std::time::Duration;

use dfs_common::wire::namespace::Attributes;
use fuser::{Errno, FileAttr, ReplyAttr, ReplyStatx, StatxAttr};

use crate::convert::system_time;

#[derive(Debug)]
pub(crate) enum StatReply {
    Stat(ReplyAttr),
    Statx(ReplyStatx),
}

impl StatReply {
    /// `shown` are the attributes as the kernel gets them, which it may keep for `ttl`.
    pub(crate) fn send(self, ttl: &Duration, attributes: &Attributes, shown: &FileAttr) {
        match self {
            Self::Stat(reply) => reply.attr(ttl, shown),
            Self::Statx(reply) => {
                let btime = Some(system_time(attributes.crtime));
                let attr = StatxAttr {
                    btime,
                    ..StatxAttr::from(*shown)
                };
                reply.statx(ttl, &attr);
            }
        }
    }

    pub(crate) fn error(self, errno: Errno) {
        match self {
            Self::Stat(reply) => reply.error(errno),
            Self::Statx(reply) => reply.error(errno),
        }
    }
}
