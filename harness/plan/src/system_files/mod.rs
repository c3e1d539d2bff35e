//! External programs, described by system files. Some of these files are bundled with Rashomon.
//!
//! The rest of the crate sees a program only as a [`ProgramInfo`](crate::ProgramInfo) and an
//! [`ExternalProgram`](crate::ExternalProgram).

mod declared;
mod defaults;
mod external;
pub mod portable;
mod schema;
mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::{AnyProbe, FaultKind, Recovery, SystemInfo, Tolerance};
use rashomon_system_file::{
    Durable, ExportImage, Folder, Program, ProgramError, Selection, WorkloadRequests,
};

use crate::kinds::PROGRAM_KINDS;
use crate::registry::programs::{is_compose, is_path, names};
use crate::registry::{allowing_rollbacks, files, split_files, split_variant, workloads};
use crate::{System, SystemKind, maelstrom};
pub use schema::{plan_schema, system_file_schema};

/// The default `recovery-timeout`. It must be well above 60 s, a common period of circuit breakers and
/// heartbeats.
const MIN_RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);

impl SystemKind {
    /// The parsed system file of a program.
    pub fn program(&self) -> Option<&Program> {
        if let SystemKind::Program { program, .. } = self { Some(program) } else { None }
    }
}

/// The files in the folder of a bundled system file.
fn folder_of(name: &str) -> Folder {
    let split = || files().map(|(path, text)| (path.rsplit_once('/').unwrap_or(("", path)), text));
    let own = split()
        .find(|((_, file), _)| file.strip_suffix(".toml") == Some(name))
        .map(|((folder, _), _)| folder);
    let beside = split().filter(|((folder, _), _)| Some(*folder) == own);
    Folder::Embedded(beside.map(|((_, file), text)| (file.to_owned(), text.to_owned())).collect())
}

/// The variant names of a bundled system file.
pub fn variants(name: &str) -> Vec<String> {
    folder_of(name).variants(&format!("{name}.toml")).unwrap_or_default()
}

/// The name of the system in a Compose file: that of its folder, if possible.
fn name_of_project(file: &Path) -> String {
    let folder = file.canonicalize().unwrap_or_default().with_file_name("");
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    let name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "-").trim_matches('-').to_owned();
    if name.is_empty() { "compose".to_owned() } else { name }
}

/// Reads a system file. Each call returns an independent system. The program need not be installed.
///
/// `export` provides the files of images, and `survey_pods` adds what the cluster says about the pods.
pub fn read(
    argument: &str,
    settings: &BTreeMap<String, String>,
    export: ExportImage,
    survey_pods: fn(&mut Program) -> Result<(), ProgramError>,
) -> Result<System, ProgramError> {
    let (path, variant) = split_variant(argument);
    let file = &*variant.map_or_else(|| path.to_owned(), |variant| format!("{path}:{variant}"));
    let selection = Selection { variant: variant.map(str::to_owned), settings: settings.clone() };
    let workloads = workloads();
    let requests: Vec<_> = workloads
        .iter()
        .map(|info| WorkloadRequests {
            name: info.name,
            requests: info.requests,
            needs_settle: info.needs_settle,
        })
        .collect();
    let aliased = |workload: maelstrom::Workload| {
        let own = requests.iter().find(|own| own.name == workload.name)?;
        (workload.alias != workload.name).then_some(WorkloadRequests { name: workload.alias, ..*own })
    };
    let requests =
        [requests.clone(), maelstrom::WORKLOADS.into_iter().filter_map(aliased).collect()].concat();
    let mut program = if is_compose(path) {
        let files = split_files(path);
        Program::of_compose(&files, &name_of_project(&files[0]), &selection, export)
    } else if is_path(path) {
        let built_in = |name: &str| names().any(|known| known == name).then(|| folder_of(name));
        Program::read_selected(Path::new(path), &selection, &requests, built_in, export)
    } else if names().any(|known| known == path) {
        Program::parse(&folder_of(path), &format!("{path}.toml"), &selection, &requests, export)
    } else {
        Program::of_executable(Path::new(path), &selection, &requests)
    }?;
    for name in &mut program.workloads {
        let is_custom = program.custom_workloads.iter().any(|own| own.name == *name);
        if let Some(workload) = maelstrom::workload(name).filter(|_| !is_custom) {
            workload.name.clone_into(name);
        }
    }
    let mut listed = BTreeSet::new();
    program.workloads.retain(|name| listed.insert(name.clone()));
    check_process_crash(&program)?;
    values::check_value_size(&program)?;
    survey_pods(&mut program)?;
    let program = Arc::new(program);
    let roles = program.role_infos();
    // A program for Maelstrom has no library with slow timers.
    let least_timeout =
        if program.client.maelstrom().is_some() { Recovery::PROGRAM.timeout } else { MIN_RECOVERY_TIMEOUT };
    let leads: fn(&AnyProbe) -> Option<u64> = AnyProbe::leader_term;
    let kind = SystemKind::Program { file: file.to_owned(), program: program.clone() };
    Ok(System {
        declared: Arc::new(declared::of(&program)),
        name: program.name.clone(),
        family: "programs",
        summary: program.summary.clone(),
        nodes: program.nodes,
        workloads: program.workloads.clone(),
        leads: program.has_leader().then_some(leads),
        membership: roles.iter().any(|role| role.operational_faults.contains(&FaultKind::Membership)),
        roles,
        extra_faults: if program.capabilities().supervised {
            PROGRAM_KINDS.to_vec()
        } else if program.has_pods() {
            [program.custom_faults(), vec![FaultKind::Stop, FaultKind::RollingRestart]].concat()
        } else {
            // `reset` and `stall` are listed only so that the verdict reports them as impossible to inject.
            [program.custom_faults(), vec![FaultKind::Reset, FaultKind::Stall]].concat()
        },
        durable: !matches!(program.durable, Durable::No),
        isolation: program.isolation.clone(),
        settle: program.settle,
        recovery: Recovery {
            timeout: program.recovery_timeout.unwrap_or(program.start_timeout.max(least_timeout)),
            is_adaptive: program.recovery_timeout.is_none(),
            ..Recovery::PROGRAM
        },
        tolerates: Some(|setup| {
            Ok(setup
                .roles
                .iter()
                .filter(|(role, _)| role.faults)
                .map(|(_, nodes)| Tolerance::minority(nodes))
                .collect())
        }),
        ..System::new(kind, &SystemInfo::DEFAULT)
    })
}

/// Refuses `durable = "process-crash"` with a workload whose checks would report the allowed losses.
fn check_process_crash(program: &Program) -> Result<(), ProgramError> {
    let Durable::ProcessCrash(place) = &program.durable else { return Ok(()) };
    let supported: Vec<&str> = workloads()
        .iter()
        .filter(|info| allowing_rollbacks(info.checkers, 1).is_some())
        .map(|info| info.name)
        .collect();
    let is_supported = |name: &String| match program.custom_workloads.iter().find(|own| own.name == *name) {
        Some(own) => own.model.is_none(),
        None => supported.contains(&name.as_str()),
    };
    let Some(name) = program.workloads.iter().find(|name| !is_supported(name)) else { return Ok(()) };
    let reason = format!(
        "`durable`: the workload `{name}` cannot be checked if a power failure may lose writes. Use {}, or \
         your own workload with a `check` and no `model`",
        supported.join(", ")
    );
    Err(ProgramError { reason, ..place.clone() })
}

/// Reads a system file on a machine without images and pods.
#[cfg(test)]
pub(crate) fn read_alone(
    argument: &str,
    settings: &BTreeMap<String, String>,
) -> Result<System, ProgramError> {
    read(argument, settings, |_, _, _| Err(std::io::Error::other("no images")), |_| Ok(()))
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use rashomon_core::rpc::Body;

    use super::*;

    /// The share of deletes that a workload gets by default.
    fn deletes_of(system: &System, workload: &str) -> Result<Option<u64>, crate::PlanError> {
        let mut layers = crate::layers::Layers::default();
        crate::request::add_defaults(&mut layers, system)?;
        let mix = crate::mixes::resolve(&layers, system, workload)?;
        Ok(mix.get(rashomon_core::generator::MixOption::Deletes))
    }

    /// Reads `redis.toml`, which has the name of a built-in file, with a suffix such as `:variant`.
    fn own_file(text: &str, suffix: &str) -> System {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("redis.toml");
        std::fs::write(&path, format!("name = 'mine'\n{text}")).unwrap();
        std::fs::write(folder.path().join("other.toml"), format!("name = 'other'\n{STORE}")).unwrap();
        read_alone(&format!("{}{suffix}", path.display()), &BTreeMap::new()).unwrap()
    }

    const STORE: &str = "workloads = ['read-write', 'counter']
        node = { command = 'sh', ready = 'tcp://{ip}:1' }
        client.http.base = 'http://{ip}:1'
        client.http.read = { get = '/{key}', value = '/value' }
        client.http.write = { put = '/{key}/{value}' }
        client.http.add = { post = '/{key}/{delta}' }
        client.http.delete = { delete = '/{key}' }";

    #[test]
    fn a_delete_that_a_file_defines_is_sent_and_one_of_a_built_in_base_is_not() {
        for (text, workload, expected) in [
            (STORE, "read-write", Some(10)),
            (STORE, "counter", None),
            ("base = 'other.toml'", "read-write", Some(10)),
            ("base = 'other.toml'\nclient.http.delete = false", "read-write", None),
            ("base = 'other.toml'\nclient.command.command = 'my-client'", "read-write", None),
            ("base = 'other.toml'\ndefaults.workload-options.deletes = '0%'", "read-write", Some(0)),
            ("base = 'redis'", "register", None),
            ("base = 'sqlite'", "read-write", None),
            ("base = 'redis'\nclient.redis.delete = 'UNLINK {key}'", "register", Some(10)),
            ("base = 'redis'\ndefaults.workload-options.deletes = '20%'", "register", Some(20)),
        ] {
            assert_eq!(deletes_of(&own_file(text, ""), workload), Ok(expected), "{text}, {workload}");
        }
        for (name, workload, expected) in [
            ("redis", "register", Some(10)),
            ("postgres", "register", Some(10)),
            ("etcd", "register", Some(10)),
            ("sqlite", "read-write", Some(10)),
            ("zookeeper", "read-write", Some(10)),
            ("zookeeper", "register", None),
        ] {
            let system = read_alone(name, &BTreeMap::new()).unwrap();
            assert_eq!(deletes_of(&system, workload), Ok(expected), "{name}, {workload}");
        }
    }

    #[test]
    fn the_stored_plan_of_a_run_without_deletes_gets_none() {
        let stored = crate::PlanFile { command: Some("rashomon test".into()), ..crate::PlanFile::default() };
        let mut layers = crate::layers::Layers::default();
        layers.add(crate::layers::Layer::new(crate::LayerKind::File, crate::layers::Place::Nowhere, stored));
        assert!(crate::mixes::resolve(&layers, &own_file(STORE, ""), "read-write").unwrap().is_empty());
    }

    #[test]
    fn a_wrong_default_of_an_option_is_refused_with_its_line() {
        let error = |text, suffix| deletes_of(&own_file(text, suffix), "set").unwrap_err().to_string();
        let too_high = error("base = 'redis'\ndefaults.workload-options.deletes = '60%'", "");
        assert!(too_high.contains("redis.toml:3: "), "{too_high}");
        let text =
            "base = 'redis'\ndefaults.workload-options.deletes = '9%'\nvariants.sets.workloads = ['set']";
        assert_eq!(deletes_of(&own_file(text, ""), "set"), Ok(None));
        let unfit = error(text, ":sets");
        assert!(unfit.contains("redis.toml:3: `deletes`: no workload of this file"), "{unfit}");
    }

    #[test]
    fn only_a_list_of_the_file_itself_is_tested_whole() {
        for (text, suffix, expected) in [
            (STORE, "", true),
            (&format!("{STORE}\nvariants.small.nodes = 1"), ":small", true),
            ("base = 'other.toml'", "", false),
            ("base = 'redis'", "", false),
            ("base = 'redis'\nvariants.two.workloads = ['set', 'register']", "", false),
            ("base = 'redis'\nvariants.two.workloads = ['set', 'register']", ":two", true),
        ] {
            assert_eq!(own_file(text, suffix).declared.lists_workloads, expected, "{text}{suffix}");
        }
        assert!(!read_alone("redis", &BTreeMap::new()).unwrap().declared.lists_workloads);
    }

    #[test]
    fn the_files_of_known_programs_are_valid_and_named_for_their_systems() {
        let with_variants = |name: &'static str| {
            variants(name)
                .into_iter()
                .map(move |variant| format!("{name}:{variant}"))
                .chain([name.to_owned()])
        };
        for name in names().flat_map(with_variants) {
            let entry = read_alone(&name, &BTreeMap::new()).unwrap_or_else(|error| panic!("{error}"));
            assert_eq!(entry.name, name.replace(':', "-"));
            for workload in &entry.workloads {
                deletes_of(&entry, workload).unwrap_or_else(|error| panic!("{name}, {workload}: {error}"));
            }
            let program = entry.kind.program().unwrap();
            for (setting, values) in &program.explored_settings {
                for value in values {
                    let choice = (setting.clone(), value.clone());
                    read_alone(&name, &[choice].into()).unwrap_or_else(|error| panic!("{name}: {error}"));
                }
            }
        }
    }

    #[test]
    fn a_file_that_is_read_twice_gives_independent_systems() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("mine.toml");
        let systems = ["old", "new"].map(|summary| {
            std::fs::write(&path, format!("base = 'etcd'\nname = 'mine'\nsummary = '{summary}'")).unwrap();
            read_alone(path.to_str().unwrap(), &BTreeMap::new()).unwrap()
        });
        assert_eq!(systems.map(|system| system.summary), ["old", "new"]);
    }

    #[test]
    fn every_built_in_program_and_variant_can_be_a_base() {
        let folder = tempfile::tempdir().unwrap();
        for name in names() {
            for base in
                variants(name).iter().map(|variant| format!("{name}:{variant}")).chain([name.to_owned()])
            {
                // Without a variant, the file has the same name as that of its base.
                let own = base.replace(':', "-");
                let path = folder.path().join(format!("{own}.toml"));
                std::fs::write(&path, format!("base = '{base}'\nname = 'my-{own}'")).unwrap();
                let [derived, base] =
                    [path.to_str().unwrap(), &base].map(|name| read_alone(name, &BTreeMap::new()).unwrap());
                assert_eq!((derived.summary, derived.nodes), (base.summary, base.nodes));
            }
        }
    }

    #[test]
    fn clients_can_send_the_requests_of_every_workload_over_http() {
        for workload in workloads() {
            let mut text = format!(
                "name = \"over-http-{0}\"\nworkloads = [\"{0}\"]\nsettle = \"1s\"\n[node]\ncommand = \"sh\"\nready = \"tcp://{{ip}}:1\"\n\
                 [client.http]\nbase = \"http://{{ip}}:8000\"\n",
                workload.name
            );
            for example in workload.requests {
                let request: Body = serde_json::from_str(example.request).unwrap();
                let reply: Body = serde_json::from_str(example.reply).unwrap();
                let fields = |body: &Body, line: fn(&str) -> String| {
                    let names = body.keys().filter(|name| *name != "type");
                    names.map(|name| line(name)).collect::<Vec<_>>().join(", ")
                };
                let kind = request["type"].as_str().unwrap();
                let json = fields(&request, |name| format!("{name} = \"{{{name}}}\""));
                write!(text, "{kind} = {{ post = \"/{kind}\", json = {{ {json} }}").unwrap();
                let found = fields(&reply, |name| format!("{name} = \"/{name}\""));
                writeln!(text, "{} }}", if found.is_empty() { found } else { format!(", {found}") }).unwrap();
            }
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("system.toml");
            std::fs::write(&path, &text).unwrap();
            let entry = read_alone(path.to_str().unwrap(), &BTreeMap::new());
            let entry = entry.unwrap_or_else(|error| panic!("{error}\n{text}"));
            assert_eq!(entry.workloads, [workload.name]);
        }
    }
}
