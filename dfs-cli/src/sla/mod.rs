//! `dfs sla`: records how the cluster serves, and reports that.

mod file;
mod record;
mod report;

use crate::args::SlaVerb;
use crate::failure::Outcome;

pub(crate) fn run(verb: &SlaVerb) -> Outcome {
    match verb {
        SlaVerb::Record(arguments) => record::run(arguments),
        SlaVerb::Report(arguments) => report::run(arguments),
    }
}
