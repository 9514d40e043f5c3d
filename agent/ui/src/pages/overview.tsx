import { attentionCard } from '../components/attention'
import { Badge, Card, Empty, Heading, Link, Loading, Time, type Tone } from '../components/basics'
import { Blocks } from '../components/blocks'
import { firstSteps, needsFirstSteps } from '../components/first_steps'
import { connectionsMetric, Metrics, trafficMetrics } from '../components/metrics'
import { Rollouts } from '../components/rollouts'
import { Pager, Table, trafficColumns, unserved } from '../components/table'
import { maintenanceButton } from '../dialogs/maintenance'
import { h, type Child } from '../lib/dom'
import { compact, count, duration, revision } from '../lib/format'
import { isOutdated, isTeam, live, totals, type Page } from '../live'
import type { NodeStats, RouteTraffic, Status } from '../types'

export function overviewPage(): Page {
  const rollouts = new Rollouts()
  const blocks = new Blocks()
  const metrics = new Metrics(totals, [...trafficMetrics, connectionsMetric])
  const nodes = new Pager(24)
  const problems = new Pager(5)
  const busiest = new Table<RouteTraffic>({
    columns: [
      {
        title: 'Route',
        cell: (r) => (r.id ? <Link section="routes" id={r.id} /> : <span class="muted">no route matched</span>),
      },
      ...trafficColumns((r: RouteTraffic) => r),
    ],
    key: (r) => r.id,
    empty: 'There were no requests in the last few seconds.',
  })
  return {
    title: 'Overview',
    statsQuery: { routes: 5, attention: 1 },
    load: async (signal, changed) => {
      await Promise.all([rollouts.load(signal, changed), isTeam() || blocks.load(signal, changed), changed && metrics.load(signal)])
    },
    view: () => [
      <Heading title="Overview" detail={live.status && summary(live.status)}>
        {!needsFirstSteps() && maintenanceButton('')}
      </Heading>,
      attentionCard(live.stats && (live.stats.attention ?? []), problems),
      rollouts.view(),
      live.status && !isTeam() && firstSteps(),
      metrics.view(),
      <Card title="Nodes" actions={nodes.input('Filter nodes')}>
        {live.stats ? tiles(live.stats.nodes, nodes) : <Loading />}
      </Card>,
      blocks.view(),
      <Card title="Busiest routes">{busiest.view(live.stats?.routes)}</Card>,
    ],
  }
}

function summary({ cluster, table }: Status): string {
  const nodes = cluster
    ? `${cluster.alive} of ${count(cluster.members, 'node')} alive · ${cluster.tolerance}`
    : 'a single node'
  return `${count(table.routes, 'route')} · ${nodes}`
}

/** Returns the most serious condition of a node. */
function condition(n: NodeStats): { tone: Tone; text: string } {
  if (isOutdated()) return { tone: 'plain', text: 'unknown' }
  if (n.drainedSince) return { tone: 'warn', text: n.status === 'alive' ? 'drained' : 'drained, off' }
  if (n.status !== 'alive') return { tone: n.status === 'dead' ? 'bad' : 'warn', text: n.status }
  if (n.drifted) return { tone: 'bad', text: 'drifted' }
  if (n.waiting) return { tone: 'bad', text: 'not ready' }
  if (n.lag > 0) return { tone: 'warn', text: `${count(n.lag, 'revision')} behind` }
  if (n.problem) return { tone: 'warn', text: 'no statistics' }
  if (n.alarms) return { tone: 'warn', text: count(n.alarms.length, 'alarm') }
  if (n.applied === '0.0') return { tone: 'plain', text: 'revision unknown' }
  return { tone: 'good', text: 'up to date' }
}

/** Nodes with problems come first, then canary nodes, so that they are on the first page in a large cluster. */
function tiles(nodes: NodeStats[], pager: Pager): Child {
  const rank = (n: NodeStats) => ['bad', 'warn', 'plain', 'good'].indexOf(condition(n).tone)
  const shown = pager.select(
    nodes.toSorted((a, b) => rank(a) - rank(b) || Number(!a.canary) - Number(!b.canary)),
    (n) => `${n.node} ${facts(n)} ${condition(n).text} ${n.canary ? 'canary' : ''}`,
  )
  return shown.length > 0 ? (
    [<div class="tiles padded">{shown.map(tile)}</div>, pager.buttons()]
  ) : (
    <Empty>Nothing matches the filter.</Empty>
  )
}

const facts = (n: NodeStats) =>
  [n.leader ? 'leader' : n.role, n.readOnly && 'read-only', n.noGateway && 'no gateway', n.region, `version ${n.version}`]
    .filter(Boolean)
    .join(' · ')

function tile(n: NodeStats): Child {
  const { tone, text } = condition(n)
  const figures = {
    'Req/s': compact(n.requestsPerSecond),
    'Not served': n.requestsPerSecond > 0 ? unserved(n) : '–',
    p99: duration(n.p99Ms),
    Connections: compact(n.connections),
  }
  return (
    <article class="tile stack" data-tone={tone} key={n.id} aria-label={n.node}>
      <div>
        <div class="row spread">
          <div class="row">
            <h3>{n.node}</h3>
            {n.canary && <Badge tone="accent">canary</Badge>}
          </div>
          <Badge tone={tone}>{text}</Badge>
        </div>
        <small>{facts(n)}</small>
      </div>
      <dl>
        {Object.entries(figures).map(([name, value]) => (
          <div>
            <dt>{name}</dt>
            <dd>{n.problem ? '–' : value}</dd>
          </div>
        ))}
      </dl>
      <small class="row spread">
        <span>Revision {n.applied === '0.0' ? 'unknown' : revision(n.applied)}</span>
        {n.certificateExpires && (
          <span>
            Certificate {Date.parse(n.certificateExpires) < Date.now() ? 'expired' : 'expires'} <Time at={n.certificateExpires} />
          </span>
        )}
      </small>
    </article>
  )
}
