//! The anomalies of registers that are not cycles of transactions.

use rashomon_core::Kind;

use super::dependencies::{RegisterHistory, VersionCycles};
use super::history::{Read, Source};
use crate::isolation::accesses::Write;
use crate::isolation::findings::Findings;

impl RegisterHistory<'_> {
    /// All anomalies that are not cycles of transactions.
    pub(super) fn find_anomalies(&self, version_cycles: &VersionCycles) -> Findings {
        let RegisterHistory { accesses, reporter, .. } = self;
        let mut findings = Findings::default();
        if version_cycles.iter().next().is_some() {
            self.version_cycles(&VersionCycles::of_external_reads(self), &mut findings);
        }
        reporter.internal_anomalies(&accesses.objects.internal_anomalies, &mut findings);
        for reader in self.transactions.numbers() {
            for read in accesses.reads_of(reader) {
                let Some(value) = accesses.value(read) else { continue };
                let writer = accesses.writer(read);
                reporter.uncommitted_read(|| reader, read.key, value, writer, &mut findings);
                self.intermediate_read(reader, read, value, &mut findings);
            }
        }
        for version in 0..accesses.versions() as u32 {
            let readers = self.readers.get(version);
            if readers.len() > 1 {
                let (key, value) = accesses.get_version(version);
                let writers = readers.iter().copied().filter(|reader| accesses.writes_to(*reader, key));
                let writers: Vec<u32> = writers.collect();
                reporter.lost_update(&writers, key, || self.show(value), &mut findings);
            }
        }
        findings
    }

    /// Reports `G1b` if the writer of `value` overwrote it in the same transaction.
    fn intermediate_read(&self, reader: u32, read: Read, value: u32, findings: &mut Findings) {
        let Source::Write(write) = read.source else { return };
        let writer = self.accesses.write(write).transaction;
        let has_failed = self.transactions.outcome(writer) == Kind::Fail;
        if has_failed || writer == reader || self.accesses.is_final(write) {
            return;
        }
        let last = self.accesses.final_writes_of(writer).find(|last| last.key == read.key);
        let last = last.map_or(value, |last| last.value);
        self.reporter.intermediate_read([reader, writer], read.key, [value, last], findings);
    }

    /// Keys whose version order is cyclic: `cyclic-versions`.
    fn version_cycles(&self, version_cycles: &VersionCycles, findings: &mut Findings) {
        for (key, cycle) in version_cycles.iter() {
            findings.add_marked("cyclic-versions", || {
                let key = self.interner.show_key(key);
                let writes = cycle.iter().map(|write| self.accesses.write(*write));
                let values: Vec<String> =
                    writes.clone().map(|write| self.interner.show_value(write.value)).collect();
                let because = format!(
                    "transactions that read one value of key {key} and wrote the next put {} before {}, so this order of \
                     its values is ignored",
                    values.join(" before "),
                    values[0]
                );
                let mark = |Write { transaction, value, .. }| self.reporter.write(transaction, value);
                (key, writes.map(mark).collect(), because)
            });
        }
    }
}
