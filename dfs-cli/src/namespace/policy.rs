//! `dfs policy`.

use dfs_admin::Admin;
use dfs_admin::namespace::policy::PolicyView;
use dfs_command::{Code, Outcome, output};

use crate::args::PolicyVerb;
use crate::calling;

pub(crate) fn run(verb: &PolicyVerb) -> Outcome {
    match verb {
        PolicyVerb::Get(it) => it.print(Admin::policy_get, print),
        PolicyVerb::Set(it) => {
            calling::call(&it.cluster, Admin::policy_set, &it.request)?.inspect(print);
            Ok(Code::Ok)
        }
        PolicyVerb::Floor(it) => it.print(Admin::policy_floor, |floor| {
            output::line(&format!("writes are acknowledged at {} at least", floor.write));
        }),
    }
}

fn print(view: &PolicyView) {
    let profile = view.profile.map_or(String::new(), |name| format!(" ({name})"));
    let class = view.class.map_or_default(|class| format!("; class: {class}"));
    output::line(&format!(
        "{}: read {}, write {}{profile}; conflicts: {}; trash: {}{class}",
        view.path, view.read, view.write, view.conflict, view.trash
    ));
}
