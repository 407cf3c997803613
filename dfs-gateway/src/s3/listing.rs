//! One page of a bucket's keys. It descends only into the directories that the page needs.

use std::collections::{BTreeMap, HashMap};

use dfs_common::wire::namespace::{Attributes, FileKind, NamespaceAnswer, NamespaceRead};
use dfs_common::{ErrorCode, InodeId, Result, ValidName};
use s3s::{S3Result, s3_error};

use super::bucket::{Bucket, Object};
use super::error::{OrS3, is_gone};
use super::key::{KEY_MAX_BYTES, Key, is_upload};
use super::names::SortedNames;
use super::record::may_read;

pub(super) const PAGE_MAX: i32 = 1_000;

pub(super) struct Query<'a> {
    pub(super) prefix: &'a str,
    /// Empty: none.
    pub(super) delimiter: &'a str,
    pub(super) after: &'a str,
    pub(super) limit: usize,
}

impl<'a> Query<'a> {
    pub(super) fn new(
        prefix: Option<&'a str>,
        delimiter: Option<&'a str>,
        after: Option<&'a str>,
        limit: Option<i32>,
    ) -> S3Result<Self> {
        let limit = usize::try_from(limit.unwrap_or(PAGE_MAX).min(PAGE_MAX))
            .map_err(|_| s3_error!(InvalidArgument, "The limit is negative"))?;
        Ok(Self {
            prefix: prefix.unwrap_or_default(),
            delimiter: delimiter.unwrap_or_default(),
            after: after.unwrap_or_default(),
            limit,
        })
    }

    /// The common prefix under which a key with the query's prefix is shown.
    pub(super) fn group<'k>(&self, key: &'k str) -> Option<&'k str> {
        let at = key
            .get(self.prefix.len()..)
            .filter(|_| !self.delimiter.is_empty())?
            .find(self.delimiter)?;
        key.get(..self.prefix.len() + at + self.delimiter.len())
    }
}

#[derive(Default)]
pub(super) struct Page {
    pub(super) objects: Vec<(String, Object)>,
    pub(super) prefixes: Vec<String>,
    /// Where the next page begins, if there is one.
    pub(super) next: Option<String>,
}

enum Item {
    Prefix,
    /// In this directory.
    File(InodeId),
    Directory(Box<Object>),
}

struct Level {
    /// Empty, or with a slash at its end.
    path: String,
    inode: InodeId,
    names: SortedNames,
    next: usize,
}

struct Walk<'a> {
    bucket: &'a Bucket,
    query: &'a Query<'a>,
    levels: Vec<Level>,
    items: Vec<(String, Item)>,
}

impl Walk<'_> {
    async fn enter(&mut self, path: String, inode: InodeId) -> Result<()> {
        let (client, store, query) = (self.bucket.client(), &self.bucket.store, self.query);
        let mut attributes = client.attributes(inode).await?;
        if self.levels.is_empty() || !may_read(&attributes) {
            attributes = self
                .bucket
                .confirmed(attributes, NamespaceRead::GetAttributes { inode })
                .await?;
        }
        if attributes.kind != FileKind::Directory {
            return Ok(());
        }
        let names = store.directories.sorted(client, &attributes).await?;
        if path.starts_with(query.prefix)
            && path.as_str() > query.after
            && let Some(record) = store.records.of_one(client, &attributes).await?
        {
            self.items
                .push((path.clone(), Item::Directory(Box::new(Object { attributes, record }))));
        }
        let first = query.prefix.strip_prefix(&path).unwrap_or_default();
        let next = match query.after.strip_prefix(&path) {
            Some(after) => names.partition_point(|name| {
                &*name.text < first
                    || (&*name.text <= after && !(name.text.ends_with('/') && after.starts_with(&*name.text)))
            }),
            None if query.after > path.as_str() => names.len(),
            None => names.partition_point(|name| &*name.text < first),
        };
        self.levels.push(Level {
            path,
            inode,
            names,
            next,
        });
        Ok(())
    }

    /// Finds one item more than the page has, if there is one.
    async fn run(&mut self) -> Result<()> {
        while self.items.len() <= self.query.limit
            && let Some(level) = self.levels.last_mut()
        {
            let name = level.names.get(level.next);
            let next = name
                .map(|name| ([&level.path, &*name.text].concat(), name.inode))
                .filter(|(key, _)| key.starts_with(self.query.prefix));
            let Some((key, inode)) = next else {
                self.levels.pop();
                continue;
            };
            level.next += 1;
            let parent = level.inode;
            if is_upload(&key) || key.len() > KEY_MAX_BYTES {
                continue;
            }
            if let Some(group) = self.query.group(&key) {
                if group > self.query.after && self.items.last().is_none_or(|(last, _)| last != group) {
                    self.items.push((group.to_owned(), Item::Prefix));
                }
            } else if !key.ends_with('/') {
                self.items.push((key, Item::File(parent)));
            } else if let Err(error) = self.enter(key, inode).await
                && !is_hidden(&error)
            {
                return Err(error);
            }
        }
        Ok(())
    }
}

/// What was removed meanwhile is left out, and so is a directory that the user may not list.
const fn is_hidden(error: &dfs_common::Error) -> bool {
    is_gone(error) || matches!(error.code, ErrorCode::AccessDenied)
}

fn last_name(key: &str) -> Result<ValidName> {
    ValidName::new(key.rsplit('/').next().unwrap_or_default())
}

/// The attributes of the files among the items, with one read for each directory.
async fn attributes(bucket: &Bucket, items: &[(String, Item)]) -> Result<HashMap<(InodeId, ValidName), Attributes>> {
    let mut wanted: BTreeMap<InodeId, Vec<ValidName>> = BTreeMap::new();
    for (key, item) in items {
        if let Item::File(parent) = item {
            wanted.entry(*parent).or_default().push(last_name(key)?);
        }
    }
    let reads: Vec<_> = wanted
        .iter()
        .map(|(&inode, names)| NamespaceRead::ReadEntries {
            inode,
            names: names.clone(),
        })
        .collect();
    let mut found = HashMap::with_capacity(items.len());
    for (&parent, answer) in wanted.keys().zip(bucket.client().read_uncached(&reads).await?) {
        if let Ok(NamespaceAnswer::Directory { entries, .. }) = answer {
            let settled = entries.into_iter().filter(|entry| entry.attributes.change != 0);
            found.extend(settled.map(|entry| ((parent, entry.name), entry.attributes)));
        }
    }
    // A mount holds these or writes to them, and gives them up only for a question by name.
    let missing = wanted
        .into_iter()
        .flat_map(|(parent, names)| names.into_iter().map(move |name| (parent, name)));
    let missing: Vec<_> = missing.filter(|place| !found.contains_key(place)).collect();
    let reads: Vec<_> = missing
        .iter()
        .map(|(parent, name)| NamespaceRead::Lookup {
            parent: *parent,
            name: name.clone(),
        })
        .collect();
    for (place, answer) in missing.into_iter().zip(bucket.client().read_uncached(&reads).await?) {
        match answer {
            Ok(NamespaceAnswer::Attributes(attributes)) => drop(found.insert(place, attributes)),
            Err(error) if !is_hidden(&error) => return Err(error),
            _ => {}
        }
    }
    found.retain(|_, attributes| attributes.kind == FileKind::Regular);
    Ok(found)
}

async fn describe(bucket: &Bucket, items: Vec<(String, Item)>) -> Result<Page> {
    let (mut files, mut page) = (attributes(bucket, &items).await?, Page::default());
    let readable: Vec<_> = files.values().filter(|it| may_read(it)).collect();
    let mut records = HashMap::with_capacity(readable.len());
    for (attributes, record) in readable
        .iter()
        .zip(bucket.store.records.of(bucket.client(), &readable).await?)
    {
        match record {
            Err(error) if !is_hidden(&error) => return Err(error),
            record => records.extend(record.ok().flatten().map(|record| (attributes.inode, record))),
        }
    }
    for (key, item) in items {
        match item {
            Item::Prefix => page.prefixes.push(key),
            Item::Directory(object) => page.objects.push((key, *object)),
            Item::File(parent) => {
                if let Some(attributes) = files.remove(&(parent, last_name(&key)?)) {
                    let record = records.get(&attributes.inode).cloned().unwrap_or_default();
                    page.objects.push((key, Object { attributes, record }));
                }
            }
        }
    }
    Ok(page)
}

pub(super) async fn page(bucket: &Bucket, query: &Query<'_>) -> S3Result<Page> {
    let path = &query.prefix[..query.prefix.rfind('/').map_or(0, |at| at + 1)];
    let names = if path.is_empty() {
        Some(Vec::new())
    } else {
        Key::parse(path).ok().map(|key| key.names)
    };
    let Some(names) = names.filter(|_| query.limit > 0) else {
        return Ok(Page::default());
    };
    let Some(top) = bucket.resolve(&names).await? else {
        return Ok(Page::default());
    };
    let mut walk = Walk {
        bucket,
        query,
        levels: Vec::new(),
        items: Vec::new(),
    };
    walk.enter(path.to_owned(), top).await.if_there()?;
    walk.run().await.or_s3()?;
    let mut items = walk.items;
    let has_more = items.len() > query.limit;
    items.truncate(query.limit);
    let next = items.last().filter(|_| has_more).map(|(key, _)| key.clone());
    Ok(Page {
        next,
        ..describe(bucket, items).await.or_s3()?
    })
}
