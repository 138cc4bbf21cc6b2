//! Which texts of a status name a rule or a hostname, so that other teams do not get them.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{RolloutStatus, RolloutZoneStatus, ScopePart};

/// Maximum size of a name that a rollout stores.
const MAX_NAME_BYTES: usize = 1 << 10;

/// Says that a text names a part of a gateway.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PartMention {
    /// The index of the text in `unknown` or `unverified`. Absent for `message`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entry: Option<usize>,
    /// The zone that has the part.
    pub zone: String,
    /// The part.
    pub part: ScopePart,
}

impl RolloutZoneStatus {
    /// Records that the message, or an `entry` of `unknown`, names `part`.
    pub fn mention(&mut self, entry: Option<usize>, part: ScopePart) {
        let zone = self.zone.clone();
        self.mentions.push(PartMention { entry, zone, part });
    }

    /// Returns the mention for the text at `entry` of another status, which quotes the one at `source`.
    pub fn quote(&self, source: Option<usize>, entry: Option<usize>) -> Option<PartMention> {
        let found = self
            .mentions
            .iter()
            .find(|mention| mention.entry == source)?;
        let fits = serde_json::to_vec(&found.part).is_ok_and(|json| json.len() <= MAX_NAME_BYTES);
        Some(PartMention {
            entry,
            zone: self.zone.clone(),
            part: if fits {
                found.part.clone()
            } else {
                ScopePart::Hidden
            },
        })
    }
}

impl RolloutStatus {
    /// Removes the names of the parts that `shows` rejects. It gets each part with its zone.
    pub fn hide_parts(&mut self, shows: impl Fn(&ScopePart, &str) -> bool) {
        for PartMention { entry, zone, part } in std::mem::take(&mut self.mentions) {
            if !shows(&part, &zone) {
                hide(
                    &mut self.message,
                    &mut self.unverified,
                    entry,
                    &format!("zone {zone}: "),
                );
            }
        }
        self.unverified.dedup();
        for zone in &mut self.zones {
            for PartMention { entry, part, .. } in std::mem::take(&mut zone.mentions) {
                if !shows(&part, &zone.zone) {
                    hide(&mut zone.message, &mut zone.unknown, entry, "");
                }
            }
            zone.unknown.dedup();
            zone.signals.retain(|evidence| {
                evidence
                    .scope
                    .part
                    .as_ref()
                    .is_none_or(|part| shows(part, &zone.zone))
            });
            for alarm in &mut zone.alarms {
                if alarm
                    .scope
                    .part
                    .as_ref()
                    .is_some_and(|part| !shows(part, &zone.zone))
                {
                    alarm.scope.part = Some(ScopePart::Hidden);
                }
            }
        }
    }
}

fn hide(message: &mut String, list: &mut [String], entry: Option<usize>, prefix: &str) {
    let part = ScopePart::Hidden;
    let Some(index) = entry else {
        *message = format!("{prefix}the candidate had errors on {part}; an admin can see which");
        return;
    };
    if let Some(text) = list.get_mut(index) {
        *text = format!("{prefix}{part} is not verified");
    }
}
