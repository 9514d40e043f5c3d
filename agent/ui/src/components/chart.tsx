import { h } from '../lib/dom'
import { clock, compact, duration, outcomes, percent } from '../lib/format'
import { unservedRatio, type Point, type Sample, type Series } from '../series'

/** A longer pause between two points interrupts the line. That happens while the tab is hidden. */
const maxGapMs = 25_000

function segments(points: Point[]): Point[][] {
  const all: Point[][] = []
  let previous = -Infinity
  for (const point of points) {
    if (point.at - previous > maxGapMs) all.push([])
    all.at(-1)?.push(point)
    previous = point.at
  }
  return all
}

const peak = (points: Point[]): number => Math.max(0, ...points.map((point) => point.value))

/** Draws an area chart whose scale begins at zero. With format, each point has a tooltip. */
export function Chart({ points, format }: { points: Point[]; format?: (value: number) => string }) {
  const end = points.at(-1)?.at ?? 0
  const span = end - (points[0]?.at ?? 0) || 1
  const top = peak(points) || 1
  const x = (point?: Point) => (100 - ((end - (point?.at ?? 0)) / span) * 100).toFixed(2)
  const line = (part: Point[]) => 'M' + part.map((p) => `${x(p)} ${(98 - (p.value / top) * 88).toFixed(1)}`).join('L')
  const parts = segments(points)
  return (
    <svg class="chart" viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
      <path class="area" d={parts.map((part) => `${line(part)}V100H${x(part[0])}Z`).join('')} />
      <path class="line" d={parts.map(line).join('')} />
      {format &&
        points.map((point) => (
          <path class="cursor" d={`M${x(point)} 0V100`}>
            <title>{`${clock(point.at)}: ${format(point.value)}`}</title>
          </path>
        ))}
    </svg>
  )
}

interface Metric {
  title: string
  color: string
  value(sample: Sample): number
  format(value: number): string
  detail?(sample: Sample): string
}

export const trafficMetrics: Metric[] = [
  { title: 'Requests/s', color: 'violet', value: (s) => s.requestsPerSecond, format: compact },
  {
    title: 'Not served',
    color: 'red',
    value: unservedRatio,
    format: percent,
    detail: outcomes,
  },
  {
    title: 'Latency p99',
    color: 'blue',
    value: (s) => s.p99Ms,
    format: duration,
    detail: (s) => `p50 ${duration(s.p50Ms)}`,
  },
]

export const connectionsMetric: Metric = {
  title: 'Open connections',
  color: 'green',
  value: (s) => s.connections,
  format: compact,
}

export function Metrics({ series, metrics }: { series: Series; metrics: Metric[] }) {
  return <div class="metrics">{metrics.map((metric) => metricCard(metric, series.samples))}</div>
}

function metricCard(metric: Metric, samples: Sample[]) {
  const [first, last] = [samples[0], samples.at(-1)]
  const points = samples.map((sample) => ({ at: sample.at, value: metric.value(sample) }))
  return (
    <section class={`card metric ${metric.color}`} aria-label={metric.title}>
      <h2>{metric.title}</h2>
      <p>
        <strong>{last ? metric.format(metric.value(last)) : '–'}</strong>{' '}
        <span class="muted">{last && metric.detail?.(last)}</span>
      </p>
      <Chart points={points} format={metric.format} />
      <small class="row spread">
        <span>{first ? `since ${clock(first.at)}` : 'measuring…'}</span>
        <span>{first && `max ${metric.format(peak(points))}`}</span>
      </small>
    </section>
  )
}
