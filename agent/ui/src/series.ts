// The nodes keep the history of their totals and of the busiest routes. The other charts show what the browser has received.
import type { NodeStats, PastTraffic, Stats, Traffic } from './types'

const retentionMs = 5 * 60_000
const historyMs = 60 * 60_000
const historyStepMs = 10_000

export const noTraffic: Traffic = { requestsPerSecond: 0, errorsPerSecond: 0, p50Ms: 0, p99Ms: 0 }

export const errorRatio = (t: Traffic): number => (t.requestsPerSecond ? t.errorsPerSecond / t.requestsPerSecond : 0)

const outcomeRatio = (t: Traffic): number => (t.refusedShare ?? 0) + (t.abandonedShare ?? 0) + (t.failedShare ?? 0)

/** Returns the share of the 4xx responses that are no refusals, such as 404. It is rounded, because the shares are. */
export function otherErrorRatio(t: Traffic): number {
  const unexplained = 1 - (t.share2xx ?? 0) - (t.share3xx ?? 0) - outcomeRatio(t)
  return Math.round(1000 * Math.max(0, Math.min(t.share4xx ?? 0, unexplained))) / 1000
}

/** As for outages, only a status below 400 is a success. */
export const unservedRatio = (t: Traffic): number => Math.min(1, outcomeRatio(t) + otherErrorRatio(t))

/** A route may be named like a property of all objects, such as constructor. */
export const routeHistories = (stats: Stats): Map<string, PastTraffic[]> => new Map(Object.entries(stats.routeHistory ?? {}))

export interface Point {
  at: number
  value: number
}

export interface Sample extends Traffic {
  at: number
  connections: number
  /** The nodes that have no figures for this time, because they have started since. */
  lacks?: string[]
}

const startedAfter = (point: PastTraffic, nodes: NodeStats[]): string[] =>
  nodes.filter((n) => n.uptimeMs && n.uptimeMs < point.agoMs).map((n) => n.node)

/** The recent traffic of the cluster, or of one route. */
export class Series {
  samples: Sample[] = []

  /** Keeps one sample for each step of the history, unless there are only a few. The newest is always the last. */
  add(traffic: Traffic, connections = 0): void {
    const at = Date.now()
    const { requestsPerSecond, errorsPerSecond, p50Ms, p99Ms, refusedShare, abandonedShare, failedShare } = traffic
    this.samples = this.samples.filter((sample) => at - sample.at < historyMs)
    if (this.samples.length > 60 && at - (this.samples.at(-2)?.at ?? 0) < historyStepMs) this.samples.pop()
    const figures = { requestsPerSecond, errorsPerSecond, p50Ms, p99Ms, refusedShare, abandonedShare, failedShare }
    const { share2xx, share3xx, share4xx } = traffic
    this.samples.push({ at, connections, ...figures, share2xx, share3xx, share4xx })
  }

  /** Reports whether samples are missing, because the page is new or was not shown. */
  get hasGap(): boolean {
    return Date.now() - (this.samples.at(-1)?.at ?? 0) > historyStepMs
  }

  setHistory(history: PastTraffic[], nodes: NodeStats[]): void {
    this.samples = history.map((point) => ({ ...point, at: Date.now() - point.agoMs, lacks: startedAfter(point, nodes) }))
  }
}

/** The recent request rates of all routes. It stores plain numbers, because there may be 10,000 routes. */
export class RouteRates {
  private times: number[] = []
  /** Each list has one element for each element of times. */
  private rates = new Map<string, number[]>()
  /** What the nodes remembered of the busiest routes when the page was opened. */
  private past = new Map<string, Point[]>()

  add(stats: Stats): void {
    const now = Date.now()
    if (stats.routeHistory) this.past.clear()
    for (const [id, history] of routeHistories(stats)) {
      const complete = history.filter((p) => startedAfter(p, stats.nodes).length === 0)
      const points = complete.map((p) => ({ at: now - p.agoMs, value: p.requestsPerSecond }))
      this.past.set(id, points)
    }
    const current = new Map(stats.routes.map((route) => [route.id, route.requestsPerSecond]))
    for (const id of current.keys()) {
      if (!this.rates.has(id))
        this.rates.set(
          id,
          this.times.map(() => 0),
        )
    }
    this.times = [...this.times.filter((at) => now - at < retentionMs), now]
    for (const [id, rates] of this.rates) {
      rates.push(current.get(id) ?? 0)
      rates.splice(0, rates.length - this.times.length)
      if (!rates.some(Boolean)) this.rates.delete(id)
    }
  }

  points(id: string): Point[] {
    const rates = this.rates.get(id)
    const past = this.past.get(id)?.filter(({ at }) => Date.now() - at < retentionMs) ?? []
    if (!rates && !past.some(({ value }) => value)) return []
    const received = this.times.map((at, i) => ({ at, value: rates?.[i] ?? 0 }))
    return [...past, ...received.filter(({ at }) => at > (past.at(-1)?.at ?? 0))]
  }
}
