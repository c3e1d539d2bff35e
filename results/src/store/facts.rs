//! `facts.json`: the last file that a run records. Its checksums show whether the folder is still intact.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use crc32c::{Crc32cWriter, crc32c};
use rashomon_core::format::VERSION;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::{RunFolder, StoreError, document, migration, redact};

/// The other files in which a run records what it did.
const RECORDED: [&str; 4] = ["plan.json", "history.jsonl", "schedule.jsonl", "recovery.jsonl"];
const FACTS: &str = "facts.json";

#[derive(Serialize, Deserialize)]
struct FactsFile {
    version: u64,
    /// The checksum of each recorded file. That of this file covers the text of `facts`.
    crc32c: BTreeMap<String, u32>,
    facts: Box<RawValue>,
}

impl RunFolder {
    /// Whether Rashomon has recorded a run in this folder, even if some of its files are missing.
    pub fn is_run(path: &Path) -> bool {
        let names = RECORDED.into_iter().chain([FACTS, "verdict.json"]);
        names.filter(|name| path.join(name).exists()).count() >= 2
    }

    /// `facts.json`
    pub fn facts_file(&self) -> PathBuf {
        self.path().join(FACTS)
    }

    /// Writes the facts. Plan, history, schedule and recovery samples must be complete.
    pub fn write_facts(&self, facts: &impl Serialize) -> Result<(), StoreError> {
        let file = self.facts_file();
        let facts = serde_json::to_string(facts)
            .and_then(|text| RawValue::from_string(redact(&text).into_owned()))
            .map_err(|error| StoreError::json(&file, 1, &error))?;
        let crc32c = self.checksums(&facts)?;
        document::write_compact(&file, &FactsFile { version: VERSION, crc32c, facts })
    }

    /// The facts; `None` if the run did not finish. It is an error if a recorded file is missing or has
    /// changed.
    pub fn facts<T: DeserializeOwned>(&self) -> Result<Option<T>, StoreError> {
        let file = self.facts_file();
        let Some((version, json)) = document::read_json(&file, "facts", document::LARGEST)? else {
            return Ok(None);
        };
        let malformed = |error| StoreError::json(&file, 1, &error);
        // The checksum covers the facts as they are stored, so they are converted afterwards.
        let stored: FactsFile = serde_json::from_slice(&json).map_err(malformed)?;
        for (name, checksum) in self.checksums(&stored.facts)? {
            if stored.crc32c.get(&name) != Some(&checksum) {
                let reason = "this file is damaged: its checksum has changed since the run".to_owned();
                return Err(StoreError::NotARun { path: self.path().join(name), reason });
            }
        }
        migration::parse(&file, "facts", version, stored.facts.get().as_bytes()).map_err(malformed)
    }

    fn checksums(&self, facts: &RawValue) -> Result<BTreeMap<String, u32>, StoreError> {
        let mut checksums = BTreeMap::from([(FACTS.to_owned(), crc32c(facts.get().as_bytes()))]);
        for name in RECORDED {
            let path = self.path().join(name);
            if !path.is_file() {
                return Err(StoreError::NotARun {
                    path,
                    reason: "this file of the run is missing".to_owned(),
                });
            }
            let mut writer = Crc32cWriter::new(io::sink());
            File::open(&path)
                .and_then(|mut file| io::copy(&mut file, &mut writer))
                .map_err(StoreError::io(&path, "reading"))?;
            checksums.insert(name.to_owned(), writer.crc32c());
        }
        Ok(checksums)
    }
}
