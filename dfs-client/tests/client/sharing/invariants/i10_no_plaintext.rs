//! I10: storage nodes get no readable data, whichever way a mount takes to write it back.

use crate::sharing::network::{Content, Message};
use crate::sharing::process::MARK;

pub fn is_readable(message: &Message) -> bool {
    let Content::ToNode { payload, .. } = &message.content else {
        return false;
    };
    payload.concat().windows(MARK.len()).any(|bytes| bytes == MARK)
}

pub fn judge(in_the_clear: u64) -> Result<(), String> {
    match in_the_clear {
        0 => Ok(()),
        count => Err(format!("{count} messages had data that was not encrypted")),
    }
}
