//! Tries a commit without keeping it, to learn whose leases must be recalled.

use dfs_common::wire::meta::ChangeRequest;
use dfs_common::wire::transaction::Atomic;
use dfs_common::{InodeId, Timestamp, TokenId};

use super::machine::State;
use super::users::{Sender, user_of};
use crate::atomic;
use crate::context::Context;
use crate::obstacle::{Obstacle, answer_or_obstacle};
use crate::store::{Overlay, Store};
use crate::transaction::Transaction;

impl<S: Store> State<S> {
    /// The inodes that the commit would change now, in ascending order. `None`: it would be
    /// refused. Not every refusal is foreseen.
    pub fn rehearse(
        &self,
        (request, visitor): (&ChangeRequest, Option<TokenId>),
        atomic: &Atomic,
        time: Timestamp,
    ) -> Result<Option<Vec<InodeId>>, Obstacle> {
        let cache = self.cache.read();
        let (mut rows, mut counters) = (Overlay::new(&self.store), cache.counters);
        let session = request.session;
        let committed = user_of(&self.store, &counters, Sender { session, visitor }).and_then(|user| {
            let actor = user.map(|(_, actor)| actor.for_caller(request.caller));
            let caller = actor
                .as_ref()
                .map_or(request.caller, |actor| actor.caller(request.caller));
            let context = Context {
                user: actor.as_ref(),
                ..Context::plain(time, request.session, caller, &cache.routing)
            };
            let hasher = self.hasher.as_ref();
            match atomic::predict(Transaction::new(&mut rows, &mut counters, hasher, context), atomic) {
                Some(changed) => Ok(changed),
                None => Ok(atomic::apply(&mut rows, &mut counters, hasher, context, atomic)?.changed),
            }
        });
        Ok(answer_or_obstacle(committed)?.ok().map(Vec::from_iter))
    }
}
