//! Runs the commands of `[tests]` on the machine of the clients, one at a time.

use std::io;
use std::sync::mpsc::Sender;

use rashomon_core::{NodeId, TestCommand, TestFailure};
use rashomon_process::job::{Job, JobResult, log_result};
use rashomon_sandbox::command::{Processes, Task};
use rashomon_sandbox::line::CommandLine;
use rashomon_sandbox::log_watch::LogWatch;
use rashomon_sandbox::{container, sdk};
use rashomon_system_file::{CommandTemplate, NodeContext};

use super::LiveWorld;

/// The host name in the container of the tests.
pub(super) const HOST_NAME: &str = "tests";

type TestResult = Result<(), TestFailure>;

#[derive(Debug, Default)]
pub(super) struct Suite {
    /// The running command, and its job. The assertions that the command reports through an SDK are read
    /// until the sender is dropped.
    running: Option<(TestCommand, Job<TestResult>, Sender<()>)>,
    pub(super) starts: u32,
    /// Collects the assertions that the commands report through an Antithesis SDK.
    pub(super) watch: LogWatch,
}

impl Suite {
    pub(super) fn interrupt(&self) {
        self.running.iter().for_each(|(_, job, _)| job.cancel());
    }

    /// Interrupts the command, and waits for its end.
    pub(super) fn stop(&mut self) -> Option<JobResult<TestResult>> {
        self.running.take().map(|(_, mut job, _sdk)| job.finish())
    }
}

impl LiveWorld {
    pub(super) fn spawn_test(&mut self, command: TestCommand) -> io::Result<()> {
        let program = self.config.program.clone().expect("only programs have tests");
        let suite = program.tests.as_ref().expect("the caller has found the command");
        let template = suite.command(command).expect("the caller has found the command");
        // Use the original program, because a rolling upgrade of the nodes does not change the tests.
        let context =
            |node| NodeContext { program: &program, addresses: &self.ips, run: &self.config.dir, node };
        let context = (self.nodes.iter().copied().map(context))
            .find(|context| suite.role.map_or(context.role().clients, |role| role == context.position().0))
            .expect("some role gets requests");
        let node = context.node;
        let folder = self.config.dir.join(format!("nodes/{}", NodeId::CLIENTS));
        std::fs::create_dir_all(&folder)?;
        let mut line = self.test_line(context, template, suite.role.is_some())?;
        if suite.role.is_some() && self.suite.starts == 0 {
            self.mount_test_container(node)?;
        }
        self.suite.starts += 1;
        let output = sdk::Output {
            node: NodeId::CLIENTS,
            dir: &folder,
            incarnation: self.suite.starts,
            watch: &self.suite.watch,
            clock: self.clock,
        };
        let (reader, running) = output.follow(&self.clients_machine, &line, self.notices_sender.clone())?;
        self.threads.retain(|thread| !thread.is_finished());
        self.threads.push(reader);
        line.sdk = Some(line.sdk_path(&folder, self.suite.starts));

        let mut task = Task::new(line, &template.place, &self.config.executable);
        if suite.role.is_some() {
            task.processes = Processes::Isolated;
        }
        let timeout = suite.timeout;
        let clock = self.clock;
        let file = self.config.dir.join(format!("{command}.log"));
        let job = Job::start(&self.clients_machine, move |cancelled| {
            let result = task.run_test(timeout, cancelled).map_err(|error| error.to_string())?;
            let (ending, output) = match &result {
                Ok(output) => ("passed", output),
                Err(failure) => (failure.ending.as_str(), &failure.output),
            };
            log_result(&file, clock, &format!("{command} {ending}"), &Ok(output.clone()));
            Ok(result.map(drop))
        });
        self.suite.running = Some((command, job, running));
        Ok(())
    }

    fn test_line(
        &self,
        context: NodeContext<'_>,
        command: &CommandTemplate,
        in_image: bool,
    ) -> io::Result<CommandLine> {
        if in_image && let Some(own) = context.container() {
            let words = command.words.iter().map(|word| context.expand(word)).collect();
            let env = context.role().env.iter().map(|(name, value)| (name.clone(), context.expand(value)));
            return Ok(container::command::command(
                own,
                words,
                env.collect(),
                HOST_NAME,
                self.test_place().root(),
            ));
        }
        let dir = self.config.dir.join("tests");
        std::fs::create_dir_all(&dir)?;
        let value = |name: &str| if name == "dir" { dir.display().to_string() } else { context.value(name) };
        let words = command.words.iter().map(|word| word.expand(value)).collect();
        Ok(CommandLine::in_run(context.program, context.run, words))
    }

    pub(super) fn take_test_result(&mut self) -> Option<TestResult> {
        let result = self.suite.running.as_mut()?.1.result()?;
        let result =
            result.unwrap_or_else(|ending| Err(TestFailure { status: None, ending, output: String::new() }));
        if let (Some((TestCommand::Verify, ..)), Ok(())) = (self.suite.running.take(), &result) {
            let servers = self.contexts().filter(|context| context.role().clients);
            for node in servers.map(|context| context.node).collect::<Vec<_>>() {
                self.state_mut(node).record_reply();
            }
        }
        Some(result)
    }
}
