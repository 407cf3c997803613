//! Which evidence belongs to which control.

use Framework::{Gdpr, Iso27001, Soc2};
use Section::{
    Access, Administration, Backups, Durability, Encryption, Findings, Grants, Integrity, Refusals, Sessions, Trail,
};
use clap::ValueEnum;
use schemars::JsonSchema;
use serde::Serialize;

/// A part of the evidence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Section {
    Access,
    Grants,
    Administration,
    Refusals,
    Sessions,
    Encryption,
    Durability,
    Integrity,
    Findings,
    Trail,
    Backups,
}

/// What an auditor checks a cluster against.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Framework {
    Gdpr,
    Soc2,
    Iso27001,
}

impl Section {
    pub const fn title(self) -> &'static str {
        match self {
            Self::Access => "Who can reach what",
            Self::Grants => "Changes of users, roles, access lists and tokens",
            Self::Administration => "What administrators changed",
            Self::Refusals => "Refused requests",
            Self::Sessions => "Sessions ended by administrators",
            Self::Encryption => "Encryption",
            Self::Durability => "Durability",
            Self::Integrity => "Integrity of stored data",
            Self::Findings => "Failures and their end",
            Self::Trail => "Audit trail",
            Self::Backups => "Snapshots and backups",
        }
    }
}

impl Framework {
    pub const fn title(self) -> &'static str {
        match self {
            Self::Gdpr => "GDPR",
            Self::Soc2 => "SOC 2",
            Self::Iso27001 => "ISO/IEC 27001:2022, Annex A",
        }
    }
}

pub(crate) struct Control {
    pub(crate) framework: Framework,
    pub(crate) number: &'static str,
    pub(crate) title: &'static str,
    pub(crate) sections: &'static [Section],
}

const fn control(
    framework: Framework,
    number: &'static str,
    title: &'static str,
    sections: &'static [Section],
) -> Control {
    Control {
        framework,
        number,
        title,
        sections,
    }
}

#[rustfmt::skip]
pub(crate) const CONTROLS: &[Control] = &[
    control(Gdpr, "Art. 5(1)(f)", "Integrity and confidentiality", &[Access, Refusals, Encryption, Integrity]),
    control(Gdpr, "Art. 5(2)", "Accountability", &[Trail]),
    control(Gdpr, "Art. 25(2)", "Data protection by default: who has access", &[Access, Grants]),
    control(Gdpr, "Art. 30(1)(g)", "Records of processing: description of the security measures", &[Encryption, Durability]),
    control(Gdpr, "Art. 32(1)(a)", "Encryption of personal data", &[Encryption]),
    control(Gdpr, "Art. 32(1)(b)", "Confidentiality, integrity, availability and resilience", &[Access, Integrity, Durability]),
    control(Gdpr, "Art. 32(1)(c)", "Restoring availability after an incident", &[Durability, Backups, Findings]),
    control(Gdpr, "Art. 32(1)(d)", "Regular testing of the measures", &[Integrity, Trail]),
    control(Gdpr, "Art. 32(4)", "People with access act on instructions only", &[Grants, Administration]),
    control(Gdpr, "Art. 33(5)", "Documentation of breaches", &[Refusals, Sessions, Findings, Trail]),
    control(Soc2, "CC6.1", "Logical access to protected information", &[Access, Encryption]),
    control(Soc2, "CC6.2", "Registration and removal of users", &[Grants]),
    control(Soc2, "CC6.3", "Access by role and least privilege", &[Access, Grants]),
    control(Soc2, "CC6.6", "Protection against threats from outside", &[Encryption, Refusals]),
    control(Soc2, "CC6.7", "Protection of information in transmission", &[Encryption]),
    control(Soc2, "CC7.2", "Monitoring for anomalies", &[Refusals, Findings, Trail]),
    control(Soc2, "CC7.4", "Response to security incidents", &[Sessions]),
    control(Soc2, "CC8.1", "Change management", &[Administration]),
    control(Soc2, "A1.2", "Recovery infrastructure", &[Durability, Backups]),
    control(Soc2, "PI1.5", "Complete and accurate storage", &[Integrity]),
    control(Iso27001, "5.15", "Access control", &[Access]),
    control(Iso27001, "5.16", "Identity management", &[Grants]),
    control(Iso27001, "5.18", "Access rights", &[Access, Grants]),
    control(Iso27001, "5.28", "Collection of evidence", &[Trail]),
    control(Iso27001, "8.2", "Privileged access rights", &[Administration, Sessions]),
    control(Iso27001, "8.3", "Information access restriction", &[Access, Refusals]),
    control(Iso27001, "8.5", "Secure authentication", &[Encryption, Refusals]),
    control(Iso27001, "8.13", "Information backup", &[Backups]),
    control(Iso27001, "8.14", "Redundancy of information processing facilities", &[Durability]),
    control(Iso27001, "8.15", "Logging", &[Trail]),
    control(Iso27001, "8.16", "Monitoring activities", &[Findings, Refusals]),
    control(Iso27001, "8.24", "Use of cryptography", &[Encryption, Integrity]),
    control(Iso27001, "8.32", "Change management", &[Administration]),
];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const SECTIONS: [Section; 11] = [
        Access,
        Grants,
        Administration,
        Refusals,
        Sessions,
        Encryption,
        Durability,
        Integrity,
        Findings,
        Trail,
        Backups,
    ];

    #[test]
    fn every_framework_has_a_control_for_each_section() {
        for framework in [Gdpr, Soc2, Iso27001] {
            let of_it = CONTROLS.iter().filter(|control| control.framework == framework);
            let named: BTreeSet<Section> = of_it.flat_map(|control| control.sections).copied().collect();
            assert!(named.iter().eq(&SECTIONS), "{framework:?}: {named:?}");
        }
    }

    /// The numbers that a framework has: how a number begins, and the last one that begins so.
    const NUMBERS: [(Framework, &[(&str, u32)]); 3] = [
        (Gdpr, &[("Art. ", 99)]),
        (
            Soc2,
            &[
                ("CC1.", 5),
                ("CC2.", 3),
                ("CC3.", 4),
                ("CC4.", 2),
                ("CC5.", 3),
                ("CC6.", 8),
                ("CC7.", 5),
                ("CC8.", 1),
                ("CC9.", 2),
                ("A1.", 3),
                ("C1.", 2),
                ("PI1.", 5),
            ],
        ),
        (Iso27001, &[("5.", 37), ("6.", 8), ("7.", 14), ("8.", 34)]),
    ];

    #[test]
    fn every_control_exists_and_is_named_once() {
        let mut seen = BTreeSet::new();
        for control in CONTROLS {
            let (_, numbers) = NUMBERS
                .iter()
                .find(|(framework, _)| *framework == control.framework)
                .unwrap();
            let exists = numbers.iter().any(|(begin, last)| {
                let rest = control
                    .number
                    .strip_prefix(begin)
                    .map(|rest| rest.split('(').next().unwrap());
                rest.and_then(|rest| rest.parse::<u32>().ok())
                    .is_some_and(|number| (1..=*last).contains(&number))
            });
            assert!(exists && !control.sections.is_empty(), "{}", control.number);
            assert!(
                seen.insert((control.framework, control.number)),
                "{} twice",
                control.number
            );
        }
        for (framework, wanted) in [
            (Gdpr, vec!["Art. 5(", "Art. 25(", "Art. 30(", "Art. 32(", "Art. 33("]),
            (
                Soc2,
                vec!["CC6.1", "CC6.2", "CC6.3", "CC6.6", "CC6.7", "CC7.2", "CC8.1"],
            ),
            (
                Iso27001,
                vec!["5.15", "5.18", "8.2", "8.3", "8.5", "8.15", "8.16", "8.24"],
            ),
        ] {
            for begin in wanted {
                assert!(
                    seen.iter()
                        .any(|(of, number)| *of == framework && number.starts_with(begin)),
                    "{begin}"
                );
            }
        }
    }
}
