//! Parses the events of a history into micro-ops.
//!
//! The fast path, [`Parser::parse_text`], reads the usual JSON or EDN spelling of an event directly from its
//! text. It returns `None` for any other spelling. The event then becomes a [`Value`] for
//! [`Parser::parse_value`]. Both paths give the same result.

use rashomon_core::{Kind, Value};

use super::micro_ops::{Argument, Interner, MicroOp, MicroOpBuffer, ObjectKind, Verb};
use crate::scan::{self, Event, Notation, OpHeader, Scanner};

/// Parses events, and collects their micro-ops.
#[derive(Debug)]
pub(super) struct Parser {
    objects: ObjectKind,
    pub(super) interner: Interner,
    pub(super) micro_ops: MicroOpBuffer,
}

impl Parser {
    pub(super) fn new(objects: ObjectKind) -> Parser {
        Parser { objects, interner: Interner::default(), micro_ops: MicroOpBuffer::default() }
    }

    /// Adds the micro-ops of an event. The values that an invocation gives for its reads are ignored.
    pub(super) fn parse_value(&mut self, value: &Value, is_invocation: bool) -> Result<(), String> {
        let list =
            value.as_array().ok_or_else(|| format!("a transaction is a list of micro-ops, not {value}"))?;
        for value in list {
            let (verb, key, argument) = match value.as_array().map(Vec::as_slice) {
                Some([verb, key, argument]) => (verb, key, argument),
                Some([verb, key]) if verb == Verb::Read.name() => (verb, key, &Value::Null),
                _ => return Err(format!("{value} is not a micro-op `[f, key, value]`")),
            };
            let known = [Verb::Read, self.objects.write()]
                .into_iter()
                .find(|known| Some(known.name()) == verb.as_str());
            let verb = known.ok_or_else(|| match (verb.as_str(), self.objects) {
                (Some("w"), ObjectKind::List) => {
                    format!("{value}: the micro-ops of a list are append and r, not w")
                }
                (Some("append"), ObjectKind::Register) => {
                    format!("{value}: the micro-ops of a register are w and r, not append")
                }
                _ => format!("{verb} is not a micro-op: they are append, w and r"),
            })?;
            let key = self.interner.key(key);
            let argument = match (verb, argument) {
                (Verb::Write, Value::Null) => {
                    return Err(format!(
                        "{value}: null means that nothing was written, so it cannot be written"
                    ));
                }
                (Verb::Append | Verb::Write, argument) => Argument::Value(self.interner.value(argument)),
                (Verb::Read, _) if is_invocation => Argument::Nothing,
                (Verb::Read, Value::Null) => Argument::Nothing,
                (Verb::Read, argument) => self.parse_result(argument)?,
            };
            self.micro_ops.list.push(MicroOp { verb, key, argument });
        }
        Ok(())
    }

    /// Parses the result of a read.
    fn parse_result(&mut self, result: &Value) -> Result<Argument, String> {
        match (self.objects, result) {
            (ObjectKind::Register, value) => Ok(Argument::Value(self.interner.value(value))),
            (ObjectKind::List, Value::Array(values)) => {
                let Parser { interner, micro_ops: MicroOpBuffer { elements, .. }, .. } = self;
                let start = elements.len() as u32;
                elements.extend(values.iter().map(|value| interner.value(value)));
                Ok(Argument::List(start, elements.len() as u32))
            }
            (ObjectKind::List, other) => Err(format!("a read of a list returns a list, not {other}")),
        }
    }

    /// Parses the line of an event and adds its micro-ops. Returns `None`, and adds nothing, if the spelling
    /// is unusual or a required index is missing.
    pub(super) fn parse_text<'t>(
        &mut self,
        line: &'t [u8],
        notation: Notation,
        needs_index: bool,
    ) -> Option<Event<'t>> {
        let (list, elements) = (self.micro_ops.list.len(), self.micro_ops.elements.len());
        let event = scan::event(line, notation, |scanner, header| {
            self.parse_micro_ops(scanner, header.kind? != Kind::Ok)
        });
        let is_complete = |event: &Event<'_>| {
            let OpHeader { index, kind, process, f, .. } = event.header;
            event.has_value && (index.is_some() || !needs_index) && kind.and(process).and(f).is_some()
        };
        let event = event.filter(is_complete);
        if event.is_none() {
            self.micro_ops.list.truncate(list);
            self.micro_ops.elements.truncate(elements);
        }
        event
    }

    fn parse_micro_ops(&mut self, scan: &mut Scanner<'_>, is_invocation: bool) -> Option<()> {
        scan.open(b'[')?;
        let mut first = true;
        while !scan.close(b']', first)? {
            first = false;
            let verb = self.parse_verb(scan)?;
            let key = match scan.peek()? {
                b'"' | b':' => self.interner.text_key(scan.key()?),
                _ => self.interner.integer_key(scan.integer()?),
            };
            (!scan.close(b']', false)?).then_some(())?;
            let argument = match (scan.peek()?, verb, self.objects) {
                (b'n', Verb::Read, _) => {
                    scan.null()?;
                    Argument::Nothing
                }
                (b'[', Verb::Read, ObjectKind::List) => self.parse_list(scan, is_invocation)?,
                (_, Verb::Read, ObjectKind::List) => return None,
                _ => {
                    let value = scan.integer()?;
                    if is_invocation && verb == Verb::Read {
                        Argument::Nothing
                    } else {
                        Argument::Value(self.interner.integer_value(value))
                    }
                }
            };
            scan.close(b']', false)?.then_some(())?;
            self.micro_ops.list.push(MicroOp { verb, key, argument });
        }
        Some(())
    }

    /// Parses the start of a micro-op, up to its key.
    fn parse_verb(&self, scan: &mut Scanner<'_>) -> Option<Verb> {
        scan.open(b'[')?;
        scan.skip_spaces();
        let verb = [Verb::Read, self.objects.write()].into_iter().find(|verb| scan.skip_word(verb.name()))?;
        (!scan.close(b']', false)?).then_some(verb)
    }

    /// The list that a read returned.
    fn parse_list(&mut self, scan: &mut Scanner<'_>, is_invocation: bool) -> Option<Argument> {
        let start = self.micro_ops.elements.len();
        scan.byte(b'[')?;
        let mut first = true;
        while !scan.close(b']', first)? {
            first = false;
            self.micro_ops.elements.push(self.interner.integer_value(scan.integer()?));
        }
        if is_invocation {
            self.micro_ops.elements.truncate(start);
            return Some(Argument::Nothing);
        }
        Some(Argument::List(start as u32, self.micro_ops.elements.len() as u32))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rashomon_core::{Kind, Op, Process};

    use super::{MicroOpBuffer, Notation, ObjectKind, OpHeader, Parser};

    fn parse(line: &str, notation: Notation) -> Option<(OpHeader<'_>, MicroOpBuffer)> {
        let mut parser = Parser::new(ObjectKind::List);
        let event = parser.parse_text(line.as_bytes(), notation, false)?;
        Some((event.header, parser.micro_ops))
    }

    const OK: &str = r#"{"index":3,"time":9,"type":"ok","process":2,"f":"txn","value":[["append",7,-1],["r","x",[1,2]],["r",3,null]]}"#;

    #[test]
    fn usual_spellings_are_parsed_from_text() {
        let edn = "{:index 3, :time 9, :type :ok, :process 2, :f :txn, \
                   :value [[:append 7 -1] [:r :x [1 2]] [:r 3 nil]]}";
        let expected = OpHeader {
            index: Some(3),
            time: Some(9),
            kind: Some(Kind::Ok),
            process: Some(2),
            f: Some("txn"),
        };
        for (line, notation) in [(OK, Notation::Json), (edn, Notation::Edn)] {
            let (event, micro_ops) = parse(line, notation).unwrap();
            assert_eq!(event, expected);
            assert_eq!(micro_ops.list.len(), 3);
            assert_eq!(micro_ops.elements.len(), 2);
        }
    }

    #[test]
    fn unusual_spellings_are_declined() {
        for (from, to) in [
            ("\"ok\"", "\"done\""),
            ("[1,2]", "[1 2]"),
            ("[1,2]", "[1,2,]"),
            ("[1,2]", "[1,02]"),
            ("[1,2]", "[1,2.5]"),
            ("[1,2]", "[1,\"b\"]"),
            ("[1,2]", "[1,1000000000000000000]"),
            ("\"append\"", "\"w\""),
            ("\"x\"", "\"\\u0041\""),
            ("\"process\":2", "\"process\":\"nemesis\""),
            ("\"process\":2", "\"process\":2,\"process\":2"),
            ("}", "} x"),
            ("}", ""),
            ("null", "nul"),
            (",\"f\":\"txn\"", ""),
        ] {
            assert!(OK.contains(from));
            let line = OK.replacen(from, to, 1);
            assert!(parse(&line, Notation::Json).is_none(), "{line}");
        }
    }

    proptest! {
        #[test]
        fn text_and_value_give_the_same_micro_ops(
            text in r#"\{"index":[0-9]{1,2},"time":1, ?"type":"(ok|invoke)","process":[01],"f":"t","value":\[(\["(append|r)",[0-9"x-]{1,3},([0-9-]{1,2}|null|\[[0-9,]{0,5}\])\],?){0,3}\]\}"#,
        ) {
            if let Some((event, micro_ops)) = parse(&text, Notation::Json) {
                let op: Op = serde_json::from_str(&text).unwrap();
                prop_assert_eq!((event.index, Some(event.time)), (Some(op.index), Some(Some(op.time.0))));
                prop_assert_eq!((event.kind, event.process.map(Process::Client)), (Some(op.kind), Some(op.process)));
                let mut slow = Parser::new(ObjectKind::List);
                slow.parse_value(&op.value, op.kind != Kind::Ok).unwrap();
                prop_assert_eq!(micro_ops.list, slow.micro_ops.list);
                prop_assert_eq!(micro_ops.elements, slow.micro_ops.elements);
            }
        }

        #[test]
        fn no_bytes_panic(bytes in proptest::collection::vec(any::<u8>(), 0..40), cut in 0..OK.len()) {
            let line = [&OK.as_bytes()[..cut], &bytes].concat();
            for notation in [Notation::Json, Notation::Edn] {
                let _ = Parser::new(ObjectKind::Register).parse_text(&line, notation, false);
            }
        }
    }
}
