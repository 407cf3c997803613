//! Reads text as spreadsheets and Windows save it: with a byte order mark, or in UTF-16.

use std::io::{self, BufRead, BufReader, Cursor, Read};

type Unit = fn([u8; 2]) -> u16;

/// UTF-16, read as UTF-8.
struct Utf16 {
    input: BufReader<Box<dyn Read>>,
    unit: Unit,
    /// What is decoded and not read yet.
    ready: Cursor<Vec<u8>>,
}

impl Utf16 {
    fn decode_more(&mut self) -> io::Result<()> {
        const UNITS: usize = 4_096;
        let mut units: Vec<u16> = Vec::new();
        // A pair of surrogates stays together.
        while (units.len() < UNITS || (units.len() == UNITS && (0xd800..0xdc00).contains(&units[UNITS - 1])))
            && !self.input.fill_buf()?.is_empty()
        {
            let mut bytes = [0; 2];
            self.input.read_exact(&mut bytes)?;
            units.push((self.unit)(bytes));
        }
        self.ready = Cursor::new(String::from_utf16_lossy(&units).into_bytes());
        Ok(())
    }
}

impl Read for Utf16 {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.ready.fill_buf()?.is_empty() {
            self.decode_more()?;
        }
        self.ready.read(buffer)
    }
}

/// The same text without its mark. It is in UTF-8, or in an encoding that agrees with ASCII.
pub(super) fn decoded(mut input: Box<dyn Read>) -> io::Result<Box<dyn Read>> {
    let mut head = Vec::new();
    input.by_ref().take(3).read_to_end(&mut head)?;
    let (mark, unit): (usize, Option<Unit>) = match head[..] {
        [0xef, 0xbb, 0xbf] => (3, None),
        [0xff, 0xfe, ..] => (2, Some(u16::from_le_bytes)),
        [0xfe, 0xff, ..] => (2, Some(u16::from_be_bytes)),
        // Headings and JSON begin in ASCII.
        [1..=0x7f, 0, ..] => (0, Some(u16::from_le_bytes)),
        [0, 1..=0x7f, ..] => (0, Some(u16::from_be_bytes)),
        _ => (0, None),
    };
    let rest: Box<dyn Read> = Box::new(Cursor::new(head.split_off(mark)).chain(input));
    Ok(match unit {
        Some(unit) => Box::new(Utf16 {
            input: BufReader::new(rest),
            unit,
            ready: Cursor::default(),
        }),
        None => rest,
    })
}
