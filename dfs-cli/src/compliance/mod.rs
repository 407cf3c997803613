//! `dfs compliance`: evidence for auditors, made from what the cluster has recorded.

mod controls;
mod evidence;
mod facts;
mod gaps;
mod history;
mod report;

use crate::args::{ComplianceVerb, ReportArgs};
use crate::config;
use crate::failure::{Failure, Outcome};
use crate::moment::now;
use crate::output;
use crate::system::runtime::block_on;

pub(crate) fn run(verb: &ComplianceVerb) -> Outcome {
    let ComplianceVerb::Report(arguments) = verb;
    report(arguments)
}

fn report(arguments: &ReportArgs) -> Outcome {
    let now = now();
    let since = arguments.since.before(now);
    let until = arguments.until.map_or(now, |until| until.before(now)).min(now);
    if since >= until {
        return Err(Failure::usage(format!(
            "the period from {} to {} is empty",
            output::utc(since),
            output::utc(until)
        )));
    }
    let loaded = config::find(&arguments.show.cluster)?;
    let facts = block_on(facts::gather(&loaded, since..until))?;
    let report = report::Report::new(&facts, arguments.framework);
    output::print(arguments.show.output, &report, || {
        output::document(report.markdown().trim_end());
    })
}
