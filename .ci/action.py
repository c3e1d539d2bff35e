"""Tests action.yml without GitHub.

action.py workflow         prints its steps as a workflow, since actionlint does not check the steps of an action
action.py run NAME=VALUE   runs its shell steps with these inputs, in the folder RUNNER_TEMP
"""

import os, pathlib, re, subprocess, sys
import yaml

action = yaml.safe_load(open("action.yml"))
steps = action["runs"]["steps"]
if sys.argv[1] == "workflow":
    trigger = dict(workflow_call=dict(inputs={name: dict(type="string") for name in action["inputs"]}))
    print(yaml.dump(dict(on=trigger, jobs=dict(action={"runs-on": "ubuntu-24.04", "steps": steps}))))
    sys.exit()

values = {f"inputs.{name}": each.get("default") for name, each in action["inputs"].items()}
values.update(f"inputs.{word}".split("=", 1) for word in sys.argv[2:])
output, path, summary = (pathlib.Path(os.environ["RUNNER_TEMP"], name) for name in ("output", "path", "summary"))
path.write_text("")
for step in filter(lambda step: "run" in step, steps):
    output.write_text("")
    env = dict(os.environ, GITHUB_ACTION_PATH=os.getcwd(), GITHUB_OUTPUT=output, GITHUB_PATH=path, GITHUB_STEP_SUMMARY=summary)
    env["PATH"] = ":".join([*path.read_text().splitlines(), env["PATH"]])
    for name, text in step.get("env", {}).items():
        env[name] = re.sub(r"\$\{\{ (\S+) }}", lambda found: values[found[1]], text)
    if status := subprocess.call(["bash", "-eo", "pipefail", "-c", step["run"]], env=env):
        sys.exit(status)
    values.update(f"steps.{step['id']}.outputs.{line}".split("=", 1) for line in output.read_text().splitlines())
