//! `dfs sla`: records how the cluster serves, and reports that.

mod file;
mod record;
mod report;

use dfs_command::Outcome;

use crate::args::sla::SlaVerb;

pub(crate) fn run(verb: &SlaVerb) -> Outcome {
    match verb {
        SlaVerb::Record(arguments) => record::run(arguments),
        SlaVerb::Report(arguments) => report::run(arguments),
    }
}
