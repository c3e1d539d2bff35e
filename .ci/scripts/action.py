#!/usr/bin/python3
"""Tests action.yml without GitHub.

action.py workflow         prints its steps as a workflow, since actionlint does not check the steps of an action
action.py run NAME=VALUE   runs its shell steps with these inputs, in the folder RUNNER_TEMP

With `run --cached`, the `rashomon` in the PATH is restored from the cache, so the action does not compile.
A name may also be `github.action_repository` or `github.action_ref`. The link RUNNER_TEMP/artifact points to the upload.
"""

import os, pathlib, re, shutil, subprocess, sys
import yaml

action = yaml.safe_load(open("action.yml"))
steps = action["runs"]["steps"]
if sys.argv[1] == "workflow":
    trigger = dict(workflow_call=dict(inputs={name: dict(type="string") for name in action["inputs"]}))
    print(yaml.dump(dict(on=trigger, jobs=dict(action={"runs-on": "ubuntu-24.04", "steps": steps}))))
    sys.exit()

is_cached = sys.argv[2] == "--cached"
inputs = sys.argv[3:] if is_cached else sys.argv[2:]
values = {f"inputs.{name}": each.get("default") for name, each in action["inputs"].items()}
values.update({"github.action_repository": "", "github.action_ref": ""})
values.update((word if word.startswith("github.") else f"inputs.{word}").split("=", 1) for word in inputs)
os.makedirs(os.environ["RUNNER_TEMP"], exist_ok=True)
output, path, summary = (pathlib.Path(os.environ["RUNNER_TEMP"], name) for name in ("output", "path", "summary"))
path.write_text("")


def expand(text):
    return re.sub(r"\$\{\{ (\S+) }}", lambda found: values[found[1]], text)


status = 0
for step in steps:
    if status and step.get("if") != "${{ !cancelled() }}":
        continue
    if is_cached and "cache/restore" in step.get("uses", ""):
        folder = expand(step["with"]["path"])
        os.makedirs(folder)
        shutil.copy(shutil.which("rashomon"), folder)
    if "upload-artifact" in step.get("uses", ""):
        output.with_name("artifact").symlink_to(expand(step["with"]["path"]))
    if "run" not in step:
        continue
    output.write_text("")
    env = dict(os.environ, GITHUB_ACTION_PATH=os.getcwd(), GITHUB_OUTPUT=output, GITHUB_PATH=path, GITHUB_STEP_SUMMARY=summary)
    env["PATH"] = ":".join([*path.read_text().splitlines(), env["PATH"]])
    for name, text in step.get("env", {}).items():
        env[name] = expand(text)
    status = subprocess.call(["bash", "-eo", "pipefail", "-c", step["run"]], env=env) or status
    values.update(f"steps.{step['id']}.outputs.{line}".split("=", 1) for line in output.read_text().splitlines())
sys.exit(status)
