// This file draws a row of large charts. They share the time axis and the pointer.
import { get } from '../api'
import { h, redraw, type Child } from '../lib/dom'
import { clock, compact, duration, names, outcomes, percent, revision } from '../lib/format'
import { live, totals } from '../live'
import { errorRatio, unservedRatio, type Sample, type Series } from '../series'
import type { Revision } from '../types'
import { Chart, Scale } from './chart'

interface Metric {
  title: string
  color: string
  /** The axis reaches at least this value, so that a harmless peak looks small. */
  leastTop: number
  value(sample: Sample): number
  format(value: number): string
  /** Returns why the value would mislead, if it would. */
  unknown?(sample: Sample): string | undefined
  detail?(sample: Sample): Child
  layers?(samples: Sample[], scale: Scale): Child
}

/** From the top of the stack to its bottom, where small shares are easiest to see. */
const classes: { name: string; color: string; share(s: Sample): number }[] = [
  { name: '2xx', color: 'green', share: (s) => s.share2xx ?? 0 },
  { name: '3xx', color: 'blue', share: (s) => s.share3xx ?? 0 },
  { name: '4xx', color: 'amber', share: (s) => s.share4xx ?? 0 },
  { name: '5xx', color: 'red', share: errorRatio },
]

function classLayers(samples: Sample[], scale: Scale): Child {
  return classes.map(({ color }, i) => {
    const share = (s: Sample): number => classes.slice(i).reduce((sum, c) => sum + c.share(s), 0)
    const points = samples.map((s) => ({ at: s.at, value: s.requestsPerSecond * share(s) }))
    return <path class={`layer ${color}`} d={scale.area(points)} />
  })
}

function classLegend(s: Sample): Child {
  return classes
    .filter((c) => c.share(s) > 0)
    .map((c) => <span class={`legend ${c.color}`}>{`${c.name} ${compact(c.share(s) * s.requestsPerSecond)}`}</span>)
}

/** During an outage, clients may fail before they send a request, as in a TLS handshake. */
function whyUncounted(s: Sample): string | undefined {
  if (s.requestsPerSecond === 0) return 'no requests arrive'
  const inOutage = s === totals.samples.at(-1) && live.stats?.attention?.some((a) => a.code === 'outage')
  return inOutage && unservedRatio(s) === 0 ? 'no requests of the outage arrive' : undefined
}

export const trafficMetrics: Metric[] = [
  {
    title: 'Requests/s',
    color: 'violet',
    leastTop: 1,
    value: (s) => s.requestsPerSecond,
    format: compact,
    detail: classLegend,
    layers: classLayers,
  },
  { title: 'Not served', color: 'red', leastTop: 0.1, value: unservedRatio, format: percent, detail: outcomes, unknown: whyUncounted },
  {
    title: 'Latency p99',
    color: 'blue',
    leastTop: 10,
    value: (s) => s.p99Ms,
    format: duration,
    detail: (s) => `p50 ${duration(s.p50Ms)}`,
  },
]

export const connectionsMetric: Metric = {
  title: 'Open connections',
  color: 'green',
  leastTop: 10,
  value: (s) => s.connections,
  format: compact,
}

/** More marks would not fit into a chart. */
const maxChanges = 200
/** How near the pointer must be to a mark, as a share of the chart's width. */
const reach = 0.03

const timeOf = (r: Revision): number => Date.parse(r.at) - live.clockAheadMs

function describe(r: Revision): string {
  const what = r.reason || names(r.changes?.map((change) => change.key) ?? [], r.keys, 1)
  return `revision ${revision(r.rev)} by ${r.by} (${what})`
}

export class Metrics {
  private changes: Revision[] = []
  /** The position of the pointer in a chart, from 0 to 1. */
  private pointer?: number

  constructor(
    private series: Series,
    private metrics: Metric[],
  ) {}

  async load(signal: AbortSignal): Promise<void> {
    const query = { prefix: 'gateway/', limit: maxChanges }
    this.changes = (await get<{ revisions: Revision[] }>(['history'], query, signal)).revisions
  }

  view(): Child {
    const { samples } = this.series
    const start = samples[0]?.at ?? 0
    const end = samples.at(-1)?.at ?? 0
    const distance = (at: number): number => Math.abs(at - start - (this.pointer ?? 1) * (end - start))
    const [shown] = samples.toSorted((a, b) => distance(a.at) - distance(b.at))
    const changes = this.changes.filter((r) => timeOf(r) >= start && timeOf(r) <= end)
    const near = changes.filter((r) => distance(timeOf(r)) <= reach * (end - start))
    const hint = changes.length > 0 ? 'Dashed lines are changes of the configuration.' : 'Point at a chart for earlier values.'
    const pointed = this.pointer !== undefined && shown && `At ${clock(shown.at)}`
    const lacks = samples[0]?.lacks ?? []
    return (
      <div>
        <div class="metrics">{this.metrics.map((metric) => this.card(metric, shown, changes))}</div>
        <small class="caption">
          {pointed ? [pointed, near.length > 0 && `: ${names(near.map(describe), near.length, 2)}`] : hint}
        </small>
        {lacks.length > 0 && <small>The shaded time lacks any requests that {names(lacks)} got before the last start.</small>}
      </div>
    )
  }

  private point = (event: Event): void => {
    const { left, width } = (event.currentTarget as Element).getBoundingClientRect()
    this.pointer = event.type === 'pointerleave' ? undefined : ((event as PointerEvent).clientX - left) / width
    redraw()
  }

  private card(metric: Metric, shown: Sample | undefined, changes: Revision[]): Child {
    const { samples } = this.series
    const points = samples.map((sample) => ({ at: sample.at, value: metric.value(sample) }))
    const scale = new Scale(points, metric.leastTop)
    const unknown = shown && metric.unknown?.(shown)
    const gapEnd = samples[0]?.lacks?.length && (samples.find((s) => !s.lacks?.length) ?? samples.at(-1))
    const vertical = (kind: string, at: number): Child => <path class={kind} d={`M${scale.x(at)} 0V100`} />
    return (
      <section class={`card metric ${metric.color}`} aria-label={metric.title}>
        <h2>{metric.title}</h2>
        <strong>{shown && !unknown ? metric.format(metric.value(shown)) : '–'}</strong>
        <small class="detail">{unknown ?? (shown && metric.detail?.(shown))}</small>
        <div class="plot">
          <small class="axis values">
            <span>{metric.format(scale.top)}</span>
            <span>{metric.format(scale.top / 2)}</span>
            <span>0</span>
          </small>
          <div onpointerdown={this.point} onpointermove={this.point} onpointerleave={this.point}>
            <Chart points={points} scale={scale}>
              {metric.layers?.(samples, scale)}
              {gapEnd ? <path class="gap" d={`M0 0H${scale.x(gapEnd.at)}V100H0Z`} /> : undefined}
              <path class="grid" d="M0 0H100M0 50H100M0 100H100" />
              {changes.map((r) => vertical('mark', timeOf(r)))}
              {this.pointer !== undefined && shown && vertical('cursor', shown.at)}
            </Chart>
          </div>
          <small class="axis times">
            {shown ? [0, 0.5, 1].map((part) => <span>{clock(scale.start + part * scale.span)}</span>) : 'measuring…'}
          </small>
        </div>
      </section>
    )
  }
}
