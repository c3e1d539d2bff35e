//! Runs the user's commands on the machine of the clients: `setup`, and those of `[tests]`, one at a time.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::Sender;
use std::time::Duration;

use rashomon_backends::{Config, Node, Nodes, Programs};
use rashomon_core::{NodeId, TestCommand, TestFailure, WorldError};
use rashomon_process::job::{Job, log_result};
use rashomon_process::machine::Machine;
use rashomon_process::notice::Notices;
use rashomon_sandbox::command::{Processes, Task};
use rashomon_sandbox::context::NodeCommands;
use rashomon_sandbox::line::CommandLine;
use rashomon_sandbox::log_watch::{LogFindings, LogWatch};
use rashomon_sandbox::sdk;
use rashomon_system_file::{CommandTemplate, NodeContext, Program};

type TestResult = Result<(), TestFailure>;

#[derive(Debug)]
pub(crate) struct Suite {
    config: Arc<Config>,
    machine: Arc<Machine>,
    notices: Notices,
    /// The running test, and its job. The assertions that it reports through an SDK are read until the
    /// sender is dropped.
    running: Option<(TestCommand, Job<TestResult>, Sender<()>)>,
    starts: u32,
    /// Collects the assertions that the tests report through an Antithesis SDK.
    watch: LogWatch,
}

impl Suite {
    pub(crate) fn new(config: &Arc<Config>, machine: &Arc<Machine>, notices: &Notices) -> Suite {
        Suite {
            config: Arc::clone(config),
            machine: Arc::clone(machine),
            notices: notices.clone(),
            running: None,
            starts: 0,
            watch: LogWatch::default(),
        }
    }

    /// Begins to run the `setup` commands, if there are any. Placeholders get the values of the first node
    /// that serves clients. `disks` are the folders that are on FUSE.
    pub(crate) fn start_setup(&self, nodes: &Nodes, disks: &[PathBuf]) -> Option<Job> {
        let context =
            nodes.contexts().find(|context| context.role().clients && !context.program.setup.is_empty())?;
        let task = |setup: &CommandTemplate| {
            let mut task =
                Task::new(context.client_command(&setup.words), &setup.place, &self.config.executable);
            task.disks = disks.to_vec();
            task
        };
        let tasks: Vec<Task> = context.program.setup.iter().map(task).collect();
        let timeout = setup_timeout(context.program);
        Some(Job::start(&self.machine, move |cancelled| {
            tasks
                .iter()
                .map(|task| task.repeat(timeout, cancelled).map_err(|error| error.to_string()))
                .collect()
        }))
    }

    /// The result of [`Suite::start_setup`], once its job has ended.
    pub(crate) fn setup_result(&self, setup: &mut Job) -> Option<Result<(), WorldError>> {
        let result = setup.result()?;
        log_result(&self.config.dir.join("setup.log"), self.config.tracer.clock(), "setup", &result);
        let seconds = setup_timeout(self.config.program.as_ref()?).as_secs_f64();
        Some(result.map(drop).map_err(|error| WorldError::Node {
            node: NodeId::CLIENTS,
            reason: format!("the cluster was not set up within {seconds:.0} s: {error}"),
        }))
    }

    /// Begins to run a test.
    pub(crate) fn start(
        &mut self,
        command: TestCommand,
        nodes: &mut Nodes,
        programs: &mut Programs,
    ) -> io::Result<()> {
        let program = self.config.program.clone().expect("only programs have tests");
        let suite = program.tests.as_ref().expect("the caller has found the command");
        let template = suite.command(command).expect("the caller has found the command");
        // Use the original program, because a rolling upgrade of the nodes does not change the tests.
        let context = (nodes.iter().filter_map(Node::first_context))
            .find(|context| suite.role.map_or(context.role().clients, |role| role == context.position().0))
            .expect("some role gets requests");
        let folder = self.config.dir.join(format!("nodes/{}", NodeId::CLIENTS));
        std::fs::create_dir_all(&folder)?;
        let mut line = match suite.role {
            Some(_) => programs.test_command(nodes, context.node, template)?,
            None => local_command(context, template)?,
        };
        self.starts += 1;
        let clock = self.config.tracer.clock();
        let output = sdk::Output {
            node: NodeId::CLIENTS,
            dir: &folder,
            incarnation: self.starts,
            watch: &self.watch,
            clock,
        };
        let (reader, running) = output.follow(&self.machine, &line, self.notices.clone())?;
        nodes.add_readers([reader]);
        line.sdk = Some(line.sdk_path(&self.config.plain_paths.of(&folder), self.starts));

        let mut task = Task::new(line, &template.place, &self.config.executable);
        if suite.role.is_some() {
            task.processes = Processes::Isolated;
        }
        let timeout = suite.timeout;
        let file = self.config.dir.join(format!("{command}.log"));
        let job = Job::start(&self.machine, move |cancelled| {
            let result = task.run_test(timeout, cancelled).map_err(|error| error.to_string())?;
            let (ending, output) = match &result {
                Ok(output) => ("passed", output),
                Err(failure) => (failure.ending.as_str(), &failure.output),
            };
            log_result(&file, clock, &format!("{command} {ending}"), &Ok(output.clone()));
            Ok(result.map(drop))
        });
        self.running = Some((command, job, running));
        Ok(())
    }

    /// The result of the test, once it has ended. A `verify` that passes counts as a reply of each server.
    pub(crate) fn take_result(&mut self, nodes: &mut Nodes) -> Option<TestResult> {
        let result = self.running.as_mut()?.1.result()?;
        let result =
            result.unwrap_or_else(|ending| Err(TestFailure { status: None, ending, output: String::new() }));
        if let (Some((TestCommand::Verify, ..)), Ok(())) = (self.running.take(), &result) {
            let is_server = |node: &&mut Node| node.context().is_some_and(|context| context.role().clients);
            nodes.iter_mut().filter(is_server).for_each(Node::record_reply);
        }
        Some(result)
    }

    pub(crate) fn interrupt(&self) {
        self.running.iter().for_each(|(_, job, _)| job.cancel());
    }

    /// Interrupts the test, and waits for its end.
    pub(crate) fn stop(&mut self) {
        if let Some((_, mut job, _sdk)) = self.running.take() {
            drop(job.finish());
        }
    }

    /// What the tests have reported, if any has run.
    pub(crate) fn findings(&self) -> Option<LogFindings> {
        (self.starts > 0).then(|| self.watch.findings())
    }
}

fn setup_timeout(program: &Program) -> Duration {
    program.setup_timeout.unwrap_or(program.start_timeout)
}

/// The command line of a test that runs outside any container.
fn local_command(context: NodeContext<'_>, command: &CommandTemplate) -> io::Result<CommandLine> {
    let dir = context.plain.of(context.run).join("tests");
    std::fs::create_dir_all(&dir)?;
    let value = |name: &str| if name == "dir" { dir.display().to_string() } else { context.value(name) };
    let words = command.words.iter().map(|word| word.expand(value)).collect();
    Ok(CommandLine::in_run(context.program, context.run, context.plain, words))
}
