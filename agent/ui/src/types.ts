// These are the parts of the API's documents that the dashboard uses. docs/reference/openapi.json describes the fields.

export interface Traffic {
  requestsPerSecond: number
  errorsPerSecond: number
  p50Ms: number
  p99Ms: number
  refusedShare?: number
  abandonedShare?: number
  failedShare?: number
  share2xx?: number
  share3xx?: number
  share4xx?: number
  /** Only routes with a response cache have it. */
  cache?: { hitsPerSecond: number; stalePerSecond: number; missesPerSecond: number }
}

export interface Member {
  id: string
  node: string
  status: 'alive' | 'suspect' | 'dead' | 'left' | 'unknown'
  role: string
  version: string
  region: string
  applied: string
  lag: number
  leader: boolean
  noGateway?: boolean
  readOnly?: boolean
  drifted?: boolean
  canary?: boolean
  drainedSince?: string
}

export interface NodeStats extends Member, Traffic {
  problem?: string
  connections: number
  waiting?: string
  alarms?: string[]
  findings?: { code: string; subject?: string }[]
  certificateExpires?: string
  uptimeMs?: number
}

export interface HealthState {
  cluster: string
  address?: string
  state: string
  why?: string
  count: number
  nodes: string[]
  condition?: string
  idleMs?: number
}

export interface RouteTraffic extends Traffic {
  id: string
  condition?: string
  why?: string
  observedShare?: number
}

export interface Use {
  route: string
  cluster: string
  kind: 'client' | 'cache' | 'mirror' | 'auth'
}

export interface UseTraffic extends Use, Traffic {}

export interface Requirement {
  id: string
  mode: string
}

export interface Attention {
  id: string
  code?: string
  partOf?: string
  rootCause?: string
  dismissible?: boolean
  severity: 'critical' | 'warning'
  title: string
  cause?: string
  command: string
  change?: string
  route?: string
  cluster?: string
}

export interface ClusterEvent {
  id: string
  time: string
  kind: string
  text: string
  resolves?: string
  subject: { route?: string; cluster?: string }
}

export interface PastTraffic extends Traffic {
  agoMs: number
  connections: number
}

export interface Stats extends Traffic {
  at: string
  connections: number
  nodes: NodeStats[]
  routes: RouteTraffic[]
  attention?: Attention[]
  history?: PastTraffic[]
  routeHistory?: Record<string, PastTraffic[]>
  byCluster?: { total: Traffic; history?: PastTraffic[]; uses: UseTraffic[]; missing?: string[]; ownRoutes?: boolean; otherOwners?: boolean }
  health: HealthState[]
  queues?: { cluster: string; waiting: number; waitMs: number; alone?: number }[]
  truncated?: boolean
}

export interface Maintenance {
  cluster: string
  scope: 'all' | 'node'
  state: 'planned' | 'on' | 'ended'
  reason?: string
  by: string
  since: string
  rev?: string
  from?: string
  until?: string
  allowReads?: boolean
  hold?: string
  waiting?: number
}

export interface Service {
  id: string
  state: string
  why?: string
}

export interface Status {
  name: string
  rev: string
  table: { builtAt?: string; routes: number; canary?: string }
  listeners: Record<string, string>
  closedListeners?: Record<string, string>
  unconfirmed?: Rollout
  team?: boolean
  role?: string
  prefixes?: string[]
  hosts?: string[]
  paths?: string[]
  maintenance: Maintenance[] | null
  /** The announced services that don't serve. */
  services?: Service[]
  cluster?: { alive: number; members: number; tolerance: string }
}

/** A running canary, or a change that waits for its confirmation. */
export interface Rollout {
  id: string
  rev: string
  by: string
  message?: string
  deadline: string
  keys: string[]
  nodes?: { name: string }[]
  baseline?: { name: string }[]
  manual?: boolean
  periodMs?: number
  appliesAt?: string
  waiting?: boolean
  measuredMs?: number
  comparisons?: Comparison[]
  problem?: string
}

export interface Comparison {
  subject: string
  canary: Figures
  baseline: Figures
  verdict: string
  detail?: string
}

export interface Figures {
  requests: number
  serverErrors: number
  clientErrors: number
  p50Ms: number
  p90Ms: number
}

export interface RolloutStatus {
  running?: Rollout
  outcomes: { result: string; reason: string; rev: string; at: string; by: string; keys: string[] }[]
}

export interface Route {
  id: string
  hosts: string[]
  listeners?: string[]
  path: string
  target: string
  source: string
  managedBy?: string
  state: string
  problem?: string
  maintenance?: boolean
  hidden?: boolean
  requires?: string[]
  requirements?: string[]
  protectedBy?: string[]
  limited?: boolean
  policies?: string[]
  cache?: boolean
}

export interface Policy {
  name: string
  by: string
  limit?: number
  window?: string
  scope?: string
  quota?: number
  period?: string
}

export interface Explanation {
  method: string
  host: string
  path: string
  match: string
  client: string
  listener?: string
  route: string
  managedBy?: string
  answeredBy?: string
  closed?: string
  status?: number
  code?: string
  detail: string
  setting?: string
  canary?: string
  recent?: Failure
  maintenance?: Maintenance[]
  split?: { cluster: string; weight: number; conditional?: boolean; chosen?: boolean; maintenance?: boolean; code?: string }[]
  steps?: { name: string; custom?: boolean; refuses?: boolean; note?: string }[]
  unreachedSteps?: string[]
  candidates: { id: string; order: number; host: string; path: string; source: string; managedBy?: string; state: string; why: string }[]
  near?: { route: string; reason: string }[]
  forward?: Forward
}

export interface Forward {
  cluster: string
  balancing: string
  panic?: boolean
  method: string
  target: string
  host: string
  fields: string[] | null
  version?: string
  endpoint?: { name: string; timeoutMs?: number; requireAuth?: boolean; claims?: { type: string; value?: string; allowedValues?: string[] }[] }
  adaptive?: { limit?: number; waiting: number; baselineMs?: number }
  breaker?: { state: string; successes: number; failures: number; openForMs?: number; openElsewhere?: number; hinted?: boolean; openedEarly?: boolean }
  retry?: { attempts: number; on: string[]; methods: string[]; origin: string }
  chosen?: string
  destinations: Destination[] | null
}

export interface Destination {
  name?: string
  address: string
  weight: number
  instance?: string
  status?: string
  use: string
  inFlight: number
  health: string
  version?: string
  region?: string
  orphaned?: boolean
  why?: string
  avoided?: string
  serverErrors?: number
  failure?: { at: string; cause: string; inARow: number }
}

export interface Cluster {
  discover?: string
  id: string
  source: string
  balancing: string
  breaker?: { state: string }
  queue?: { size: number; scope: 'node' | 'cluster'; owner?: string }
  panic?: boolean
  destinations: Destination[]
}

export interface Instance {
  source?: string
  route: string
  instance: string
  address: string
  state: string
  owner: string
  ownerId: string
  drain?: Handshake
  since?: string
  version?: string
  draining: boolean
  hostDrained?: boolean
  lastUsable?: boolean
  why?: string
}

export interface Handshake extends Remarks {
  confirmed: number
  of: number
  stragglers: { node: string; why: string }[] | null
}

export interface Entry {
  key: string
  value: unknown
  encoding?: string
  modRev: string
}

export interface Fault {
  key?: string
  field?: string
  value?: string
  problem: string
  line?: number
}

export interface Finding {
  code: string
  severity: 'info' | 'warning' | 'critical'
  keys: string[]
  text: string
  remedy?: string
}

export interface Problem {
  detail: string
  faults?: Fault[]
  findings?: Finding[]
  nothingWritten: boolean
}

/** What the response to any change can say besides its result. */
export interface Remarks {
  applied?: Receipt['applied']
  unreachable?: string[]
  notices?: Fault[]
}

export interface Receipt {
  rev?: string
  applied: { nodes: number; of: number; missing?: string[]; unreachable?: string[] }
  notices: Fault[]
  findings?: Finding[]
}

export interface KeyChange {
  key: string
  change: 'create' | 'update' | 'delete'
  before?: Entry
  after?: Entry
}

export interface Revision {
  rev: string
  at: string
  by: string
  node?: string
  reason?: string
  keys: number
  changes: KeyChange[] | null
}

export interface Restored extends Receipt {
  base: string
  revisions: number
  changes: KeyChange[]
  skipped: KeyChange[]
}

export interface Failure {
  grpcStatus?: string
  observed?: string
  at: string
  node: string
  client?: string
  method?: string
  host?: string
  path?: string
  status: number
  code?: string
  cause?: string
  setting?: string
  destination?: string
  correlationId?: string
  consumer?: string
}

export interface Failures {
  requests: Failure[]
  missing?: { node: string; problem: string }[]
}
