//! Table columns of the devices in an explanation.

use super::rows::TableHead;
use super::{ColourRole, OutputStyle, StyledCell, TableRow};
use rc_node_model::api::ExplainRowView;
use rc_node_model::reasons::listed_words;

impl TableRow for ExplainRowView {
    const HEAD: TableHead = (
        &["DEVICE", "SCORE", "TASKS", "VERDICT"],
        &[
            "QUEUED",
            "CPU SCORE",
            "MEMORY SCORE",
            "LOAD SCORE",
            "NETWORK SCORE",
            "AFFINITY SCORE",
            "SPEED",
            "TIE-BREAK",
            "ID",
        ],
    );
    fn id(&self) -> String {
        self.device_id.clone()
    }
    fn cells(&self, _: &OutputStyle) -> Vec<StyledCell> {
        let fits = self.unmet.is_empty();
        let number = |value: f64| {
            let text = if fits { format!("{value:.3}") } else { "-".to_owned() };
            StyledCell::new(text)
        };
        let mut verdict = match (self.chosen, fits) {
            (true, _) => StyledCell { text: "chosen".into(), paint: ColourRole::Good },
            (_, true) if self.is_full() => StyledCell::new("suitable, but busy"),
            (_, true) if self.avoided => {
                let why = self.avoided_because.as_ref().map_or_else(String::new, |why| format!(": {why}"));
                StyledCell::new(format!("only if no other device is suitable{why}"))
            }
            (_, true) => StyledCell::new("suitable"),
            _ => StyledCell { text: listed_words(&self.causes, &self.unmet).join("; "), paint: ColourRole::Bad },
        };

        if let Some(bonus) = self.speed_bonus
            && fits
        {
            verdict.text = format!("{}; {bonus:.2} for its speed", verdict.text);
        }

        if let Some(fetch) = self.fetch.as_ref()
            && fits
        {
            verdict.text = format!("{}; {}", verdict.text, fetch.text);
        }

        vec![
            StyledCell::new(&self.device),
            number(self.score),
            StyledCell::new(format!("{}/{}", self.active_tasks, self.max_concurrent_tasks)),
            verdict,
            StyledCell::new(self.queued_tasks.to_string()),
            number(self.terms.cpu),
            number(self.terms.memory),
            number(self.terms.load),
            number(self.terms.network),
            number(self.terms.affinity),
            StyledCell::some(self.speed),
            number(self.contention.total),
            StyledCell::new(&self.device_id),
        ]
    }
}
