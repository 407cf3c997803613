//! `dfs user passphrase`, `subject` and `provider`: the ways in which users log in.

use dfs_admin::Admin;
use dfs_admin::members::login::PassphraseRequest;
use dfs_command::prompt::read_passphrase;
use dfs_command::{Code, Failure, Outcome, block_on, config, files, output};
use dfs_common::wire::members::{Confidential, Provider, ProviderOptions};

use crate::args::members::LoginVerb;
use crate::calling;

pub(crate) fn set(verb: &LoginVerb) -> Outcome {
    match verb {
        LoginVerb::Passphrase { name, remove, cluster } => {
            let read = || read_passphrase(&format!("New passphrase of {name}: "));
            let request = PassphraseRequest {
                name: name.clone(),
                passphrase: (!remove).then(read).transpose()?,
                remove: *remove,
            };
            calling::send(cluster, Admin::user_passphrase, &request)
        }
        LoginVerb::Subject(it) => it.send(Admin::user_subject),
        LoginVerb::Provider {
            issuer,
            client_id,
            client_secret,
            proxy,
            ca,
            user_claim,
            cluster,
            ..
        } => block_on(async {
            let authorities = ca.as_deref().map(files::read_text).transpose()?;
            let client_secret = client_secret.as_deref().map(files::read_text).transpose()?;
            let options = ProviderOptions {
                client_secret: client_secret.map(Confidential),
                proxy: proxy.clone().map(Confidential),
            };
            let provider = issuer.clone().map(|issuer| Provider {
                issuer,
                client_id: client_id.clone(),
                authorities,
            });
            let client = config::find(cluster)?.connect_admin().await?;
            client
                .set_provider_with(provider, options)
                .await
                .map_err(Failure::plain)?;
            if let Some(claim) = user_claim {
                let set = client.set_user_claim(claim.trim().to_owned()).await;
                set.map_err(|error| Failure::plain(error.context("the provider is set, but not its claim")))?;
            }
            client.close().await;
            output::line(match issuer {
                Some(_) if user_claim.is_some() => "The provider answers, and gateways accept its tokens.",
                Some(_) => "The provider answers. Next, for each user: dfs user subject NAME SUBJECT",
                None => "Nobody can log in at a provider any more.",
            });
            Ok(Code::Ok)
        }),
    }
}
