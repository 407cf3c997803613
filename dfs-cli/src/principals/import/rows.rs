//! Reads the rows of a CSV file, or JSON lines. The first line shows which it is.

use std::io::{BufRead, BufReader, Read};

use dfs_common::Roster;
use dfs_common::wire::import::ImportedUser;
use serde_json::{Map, Value};

use super::columns::{Choice, Columns};
use super::text;

/// A longer row is the mark of a wrong file, or of a quote that never ends.
const ROW_MAX_BYTES: u64 = 1 << 20;

/// The line on which a row begins, and its user or its fault.
pub(super) type Row = (u64, Result<ImportedUser, String>);

struct Lines {
    input: BufReader<Box<dyn Read>>,
    /// The number of the last line that was read.
    number: u64,
}

impl Lines {
    /// Appends the next line with its end. `false`: there is none.
    fn append_to(&mut self, row: &mut Vec<u8>) -> Result<bool, String> {
        let (before, mut limited) = (row.len(), self.input.by_ref().take(ROW_MAX_BYTES + 1));
        self.number += 1;
        let read = limited.read_until(b'\n', row);
        read.map_err(|error| format!("line {} cannot be read: {error}", self.number))?;
        if row.len() as u64 > ROW_MAX_BYTES {
            return Err(format!(
                "the row at line {} is longer than 1 MiB; the rest is not read",
                self.number
            ));
        }
        Ok(row.len() > before)
    }

    /// The next line that is not blank.
    fn next(&mut self) -> Result<Option<Vec<u8>>, String> {
        let mut line = Vec::new();
        while self.append_to(&mut line)? {
            if !line.trim_ascii().is_empty() {
                return Ok(Some(line));
            }
            line.clear();
        }
        Ok(None)
    }
}

/// Splits rows into cells. It gets one line at a time, so a row has its number and a bound, and a
/// quote that never ends is noticed.
struct Csv(csv_core::Reader);

impl Csv {
    /// The cells of the row that begins with this line.
    fn cells(&mut self, mut row: Vec<u8>, lines: &mut Lines) -> Result<Vec<String>, String> {
        let first = lines.number;
        let (mut cells, mut cell, mut at) = (Vec::new(), Vec::new(), 0);
        let mut buffer = [0; 256];
        self.0.reset();
        loop {
            // Only the last line can lack its end.
            row.extend((!row.ends_with(b"\n")).then_some(b'\n'));
            let (result, read, written) = self.0.read_field(&row[at..], &mut buffer);
            at += read;
            cell.extend_from_slice(&buffer[..written]);
            if let csv_core::ReadFieldResult::Field { record_end } = result {
                cells.push(String::from_utf8_lossy(&std::mem::take(&mut cell)).into_owned());
                if record_end && !row[at..].trim_ascii().is_empty() {
                    return Err(format!(
                        "line {first} has a carriage return alone; save the file with other line ends"
                    ));
                } else if record_end {
                    return Ok(cells);
                }
            }
            if at == row.len() && !lines.append_to(&mut row)? {
                return Err(format!(
                    "a quote in the row at line {first} never ends; the rest is not read"
                ));
            }
        }
    }
}

enum Format {
    /// With the number of headings.
    Csv(Box<Csv>, Columns, usize),
    /// With a line that is read already.
    Json(Option<Vec<u8>>),
}

pub(super) struct Rows {
    lines: Lines,
    format: Format,
    choice: Choice,
    /// Among the headings, or the keys of the first JSON line.
    pub(super) ignored: Vec<String>,
}

impl Rows {
    pub(super) fn open(input: Box<dyn Read>, choice: Choice) -> Result<Self, String> {
        let input = BufReader::new(text::decoded(input).map_err(|error| error.to_string())?);
        let (mut lines, mut delimiter) = (Lines { input, number: 0 }, None);
        let first = loop {
            let line = lines.next()?.ok_or("it is empty")?;
            match line.trim_ascii_start() {
                // Excel and PowerShell write these before the headings.
                [b's', b'e', b'p', b'=', named, ..] => delimiter = Some(*named),
                text if text.starts_with(b"#TYPE") => {}
                _ => break line,
            }
        };
        let (ignored, format) = match first.trim_ascii_start() {
            [b'{', ..] => (
                ignored_keys(&first, &choice).unwrap_or_default(),
                Format::Json(Some(first)),
            ),
            [b'[', ..] => return Err("it is a JSON array; make lines of it: jq -c '.[]'".to_owned()),
            [b'P', b'K', 3, 4, ..] => return Err("it is a workbook or an archive; save it as CSV".to_owned()),
            _ => {
                let count = |byte: &u8| first.split(|it| it == byte).count();
                let delimiter = delimiter.or(b"|\t;,".iter().copied().max_by_key(count)).unwrap_or(b',');
                let mut csv = Csv(csv_core::ReaderBuilder::new().delimiter(delimiter).build());
                let headings = csv.cells(first, &mut lines)?;
                let columns = Columns::find(headings.iter().map(String::as_str), &choice);
                let columns = columns.map_err(|why| format!("its first line must have headings, and {why}"))?;
                let ignored = columns.ignored(headings.iter().map(String::as_str));
                (ignored, Format::Csv(Box::new(csv), columns, headings.len()))
            }
        };
        Ok(Self {
            lines,
            format,
            choice,
            ignored,
        })
    }

    /// # Errors
    /// Why the rest of the file cannot be read.
    pub(super) fn next(&mut self, roster: &Roster) -> Result<Option<Row>, String> {
        loop {
            let waiting = match &mut self.format {
                Format::Json(first) => first.take(),
                Format::Csv(..) => None,
            };
            let Some(line) = waiting.map_or_else(|| self.lines.next(), |line| Ok(Some(line)))? else {
                return Ok(None);
            };
            let number = self.lines.number;
            let Format::Csv(csv, columns, width) = &mut self.format else {
                return Ok(Some((number, of_json(&line, &self.choice, roster))));
            };
            let cells = csv.cells(line, &mut self.lines)?;
            let user = match cells.iter().rposition(|cell| !cell.trim().is_empty()) {
                // A spreadsheet saves empty rows as delimiters.
                None => continue,
                Some(last) if last >= *width => {
                    Err("it has more cells than there are headings; quote lists".to_owned())
                }
                Some(_) => columns.read(roster, |at| cells.get(at).cloned().unwrap_or_default()),
            };
            return Ok(Some((number, user)));
        }
    }
}

/// `None`: the line is bad, which its row will say.
fn ignored_keys(line: &[u8], choice: &Choice) -> Option<Vec<String>> {
    let object: Map<String, Value> = serde_json::from_slice(line).ok()?;
    let keys = || object.keys().map(String::as_str);
    Some(Columns::find(keys(), choice).ok()?.ignored(keys()))
}

fn of_json(line: &[u8], choice: &Choice, roster: &Roster) -> Result<ImportedUser, String> {
    fn text(value: &Value) -> String {
        match value {
            Value::Null => String::new(),
            Value::String(text) => text.clone(),
            Value::Array(items) => items.iter().map(text).collect::<Vec<_>>().join(","),
            other => other.to_string(),
        }
    }
    let object: Map<String, Value> = serde_json::from_str(&String::from_utf8_lossy(line))
        .map_err(|error| format!("it is no JSON object on one line (column {})", error.column()))?;
    let (columns, values) = (
        Columns::find(object.keys().map(String::as_str), choice)?,
        object.values().collect::<Vec<_>>(),
    );
    columns.read(roster, |at| text(values[at]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_with(bytes: &[u8], choice: Choice) -> Result<Vec<Row>, String> {
        let mut rows = Rows::open(Box::new(std::io::Cursor::new(bytes.to_vec())), choice)?;
        std::iter::from_fn(|| rows.next(&Roster::default()).transpose()).collect()
    }

    fn read(bytes: &[u8]) -> Result<Vec<Row>, String> {
        read_with(bytes, Choice::default())
    }

    #[test]
    fn files_are_read_as_other_programs_save_them() {
        let wanted = ImportedUser {
            roles: Some(["analyst", "engineer"].map(|it| it.parse().unwrap()).into()),
            uid: Some(2_001),
            disabled: Some(false),
            ..ImportedUser::named("ana".parse().unwrap())
        };
        let utf16 = |text: &str, unit: fn(u16) -> [u8; 2]| -> Vec<u8> { text.encode_utf16().flat_map(unit).collect() };
        let tabs = "\u{feff}Name\tUser Name\tRoles\tUID\tEnabled\r\nAna 🙂\tAna\tengineer, analyst\t2001\tTRUE\r\n";
        for file in [
            &b"name,roles,uid,disabled\nana,\"engineer,analyst\",2001,no"[..],
            b"\xef\xbb\xbfsep=;\r\n\"Login\";Role;uid;State;Note\r\n ana ;Engineer|analyst;2001.0;active;M\xfcller\r\n;;;;\r\n",
            b"#TYPE User\n\nuid,uidNumber,roles,accountEnabled,note\nana,2001,engineer analyst,1,\"two\nlines\"\n\n",
            br#"{"username": "ana", "roles": ["engineer", "analyst"], "uid": 2001, "enabled": true, "more": {}}"#,
            &utf16(tabs, u16::to_le_bytes),
            &utf16(tabs, u16::to_be_bytes),
            &utf16(tabs, u16::to_le_bytes)[2..],
            &utf16(tabs, u16::to_be_bytes)[2..],
        ] {
            let users: Vec<_> = read(file).unwrap().into_iter().map(|(_, user)| user).collect();
            assert_eq!(users, [Ok(wanted.clone())], "{}", file.escape_ascii());
        }
    }

    #[test]
    fn whom_another_system_has_disabled_stays_disabled() {
        for file in [
            "Email Address [Required],Status [READ ONLY]\na@example.org,Suspended\nb@example.org,Active\n",
            "login,status\na,DEPROVISIONED\nb,PROVISIONED\n",
            "name,enabled,Account Status\na,true,suspended\nb,true,active\n",
            "sAMAccountName,userAccountControl\na,66050\nb,66048\n",
            "uid,uidNumber,nsAccountLock\na,7,TRUE\nb,8,FALSE\n",
            "name,status\na,Terminated\nb,Active\n",
            "name,is_active,locked\na,t,t\nb,t,f\n",
            "User principal name,Block credential\na@example.org,True\nb@example.org,False\n",
        ] {
            let rows = read(file.as_bytes()).unwrap().into_iter();
            let disabled: Vec<_> = rows.map(|(_, user)| user.unwrap().disabled).collect();
            assert_eq!(disabled, [Some(true), Some(false)], "{file}");
        }
    }

    #[test]
    fn a_bad_row_is_named_by_its_line_and_stops_no_other() {
        let file = "name,uid,roles,note\r\n\r\nana\r\nAna Smith\r\nbo,x\r\ncy,,,\"a\r\nb\"\r\n,7\r\ndi,,pilot\r\ned,,,a,b\r\nfe\r\n";
        let json = "{\"name\": \"ana\"}\n\n{\"name\": 7}\n[1]\n{\"id\": 1}\n{\"email\": \"Bo@Example.org\"}\n";
        let lines = |file: &str, good| -> Vec<u64> {
            let rows = read(file.as_bytes()).unwrap().into_iter();
            rows.filter(|(_, user)| user.is_ok() == good)
                .map(|(line, _)| line)
                .collect()
        };
        assert_eq!(
            (lines(file, true), lines(file, false)),
            (vec![3, 6, 11], vec![4, 5, 8, 9, 10])
        );
        assert_eq!((lines(json, true), lines(json, false)), (vec![1, 6], vec![3, 4, 5]));
    }

    #[test]
    fn no_row_is_lost_in_silence() {
        let endless = [&b"name\n\""[..], &b"a\n".repeat(1 << 20)].concat();
        for (file, why) in [
            (&b"name,note\nana,\"open\nbo,\n"[..], "line 2 never ends"),
            (b"name\rana\rbo\r", "carriage return"),
            (b"ana\nbo\n", "must have headings"),
            (b" [{}]", "JSON array"),
            (b"\n", "empty"),
            (&endless, "longer than 1 MiB"),
        ] {
            assert!(read(file).unwrap_err().contains(why), "{why}");
        }
    }

    #[test]
    fn a_misspelt_column_is_named() {
        for file in [
            "name,rolse,uid,\nana,analyst,7,\n",
            r#"{"name": "ana", "rolse": [], "uid": 7}"#,
        ] {
            let rows = Rows::open(Box::new(file.as_bytes()), Choice::default()).unwrap();
            assert_eq!(rows.ignored, ["\"rolse\""], "{file}");
        }
    }

    #[test]
    fn the_command_line_chooses_columns() {
        let choice = Choice::new(Some("E-Mail"), Some(&["UID".to_owned()])).unwrap();
        let rows = read_with(b"name,e-mail,uid,group\nAna Smith,ana@example.org,7,Sales\n", choice).unwrap();
        let ana = ImportedUser::named("ana@example.org".parse().unwrap());
        assert_eq!(rows, [(2, Ok(ImportedUser { uid: Some(7), ..ana }))]);
        assert!(Choice::new(None, Some(&["colour".to_owned()])).is_err());
    }
}
