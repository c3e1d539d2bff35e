// The types of the scripts of a report, for `.ci/steps/types`. This file is not part of the page.

// ---- The data of the page, as `data/mod.rs` serialises it. Times are µs since the start of the run.

/** An integer, as a string if a JavaScript number would round it. */
type Exact = number | string;

interface Run {
  end: number;
  labels: { shifts: [index: number, label: number][] };
  nodes: Record<string, { name: string; role: string | null } | undefined>;
  anomalies: Anomaly[];
  trails: ({ key: string } | { op: number })[];
  faults: Fault[];
  stalls: [from: number, to: number, percent: number][];
  mixes: [from: number, to: number, options: string][];
  cores: Core[];
  rows: { first: Exact; processes: number; node: string | null }[];
  detail: Operations;
  bins: { width: number; rows: number[][] };
  shown: { listed: number; counted: number[]; undrawn: number; rows: number };
  state: StateView[];
  violations: { at: number; name: string }[];
  rate: { width: number; counts: number[][] };
  latency: { width: number; quantiles: (number | null)[][]; points: number[][]; ended: number; drawn: number };
}

interface Anomaly { name: string; because: string; from: number; at: number }

interface Fault { id: number; kind: string; family: string; what: string; from: number; to: number; healed: boolean }

interface Core {
  anomaly: number;
  ops: number[];
  impossible: number[];
  key: string | null;
  keys: string[];
  from: number;
  to: number;
}

/** The listed operations as columns. `action`, `result`, `key` and `node` are indices into `strings`. */
interface Operations {
  strings: string[];
  index: number[];
  completion: number[];
  row: number[];
  process: Exact[];
  from: number[];
  took: number[];
  outcome: number[];
  action: number[];
  result: number[];
  key: (number | number[])[];
  node: number[];
}

interface StateView { name: string; lanes: Lane[] }

interface Lane { name: string; named: boolean; from: number[]; state: LaneState[] }

type LaneState = Exact | [until: number, text: string] | null;

// ---- The events of the trace, as `stepper/pack.rs` writes them. Their times are in ns.

type Json = null | boolean | number | string | Json[] | Fields;

interface Fields { [name: string]: Json | undefined }

interface Link { from: string; to: string }

interface Attempt { process: number; node: string; attempt: number; arrives: number | null; fate?: string[]; text: string }

interface EventFields {
  message: {
    link: Link;
    sequence: number;
    arrivals: number[];
    fate?: string[];
    kind: string;
    reply?: true;
    transport?: true;
    text?: string;
  };
  undelivered: { link: Link; sequence: number; because: string };
  request: Attempt;
  answer: Attempt & { kind: "ok" | "refused" | { error: string } | { indeterminate: string } };
  timer: { node: string; timer: string };
  durable: { node: string; writes: number };
  probe: { node: string; probe: Fields & { probe: string } };
  boot: { node: string; incarnation: number };
  end: { node: string; cause: "killed" | "power-failed" | { crashed: string } };
  paused: { node: string };
  resumed: { node: string };
  state: { node: string; fields: Fields; full?: true };
  log: { node: string; text: string };
  fault: { id: number; text: string };
  healed: { id: number };
  intercepted: { link: Link; fault: number; kind: string; reply?: true; event: "hit" | "followed" | "released" | "closed" };
  gap: { until: number; dropped: Record<string, number> };
}

/** An event of one of these kinds, or of any kind. `trails` are positions in the trails of the run. */
type TraceEvent<What extends keyof EventFields = keyof EventFields> =
  { [One in What]: { what: One; at: number; trails?: number[] } & EventFields[One] }[What];

// ---- What the stepper makes of both.

/** One copy of a message. With neither `arrives` nor `isLost`, its fate was not observed. */
interface Copy { to: string; arrives: number | null; fate: string; isLost: boolean }

interface FaultPeriod { title: string; family?: string; from: number; to: number | null }

/** For each type of step, what it was made from. */
type Sources = { [What in Exclude<keyof EventFields, "undelivered" | "fault" | "healed">]: TraceEvent<What> } & {
  /** The step that sent the message. */
  delivery: Step;
  operation: { process: Exact; from: number; server: string };
  fault: FaultPeriod;
  anomaly: Anomaly;
};

interface StepOf<Type extends keyof Sources> {
  type: Type;
  source: Sources[Type];
  /** A step of the whole run has no node. */
  node: Type extends "fault" | "gap" | "anomaly" ? null : string;
  at: number;
  index: number;
  kind: string;
  text: string;
  copies: Copy[];
  trails: number[];
  /** For a state: the names of the changed fields, and the earlier fields if they are known. */
  changes: string[];
  before: Fields | null;
  isHeartbeat: boolean;
  isRoutine: boolean;
  isEvidence: boolean;
  /** Whether only its trails show it, since another pane has it too. */
  isTrailOnly: boolean;
}

/** A step of one of these types, or of any type. */
type Step<Type extends keyof Sources = keyof Sources> = { [One in Type]: StepOf<One> }[Type];

/** A node after the step with this index. Its fields are null while they are unknown. */
interface Version { index: number; status: string; fields: Fields | null }

interface NodeHistory {
  id: string;
  /** The names of all fields that its state ever had. */
  names: Set<string>;
  /** The last state that was known, even if the node has restarted since. */
  known: Fields | null;
  versions: Version[];
}

interface Model {
  steps: Step[];
  nodes: NodeHistory[];
  traceEnd: number;
  /** The periods in which a node leads, from the step at which it begins to. */
  periods: { step: Step; node: string; to: number }[];
  gaps: Step<"gap">[];
  moments: { anomaly: Step[]; leader: Step[]; fault: Step[] };
  opening: Step | undefined;
}

/** What the filters leave of the steps. */
interface View {
  rows: Step[];
  /** For each row, the number of routine steps that are folded before it. */
  folded: number[];
  /** The row at the cursor. */
  row: number;
  nodes: Set<string>;
  unfolded: Set<number>;
  /** The trail that is shown in place of the whole run. */
  trail: number | null;
}

// ---- Drawing.

/** Where the rows and lanes of a diagram are, in pixels. `y` is the middle of a row's first line. */
interface Grid {
  rows: Step[];
  x(node: string): number;
  y(row: number): number;
  heightOf(row: number): number;
  lineHeight: number;
  laneWidth: number;
}

type Attributes = Record<string, string | number | boolean>;

type Pen = CanvasRenderingContext2D;

/** The colours of the style sheet, by name. */
type Ink = Record<string, string>;

/** The title and the text of a tooltip. */
type Tip = [string, string];

/** The part of a chart that has the curves. `x` gives the position of a time. */
interface Area { root: SVGSVGElement; x(time: number): number; left: number; right: number; top: number; bottom: number }

interface Axis {
  y(value: number, top: number, bottom: number): number;
  ticks(top: number, bottom: number): [y: number, label: string][];
}
