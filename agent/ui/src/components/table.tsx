import { h, redraw, type Child } from '../lib/dom'
import { compact, duration, outcomes, percent } from '../lib/format'
import { unservedRatio } from '../series'
import type { Traffic } from '../types'
import { Empty, Loading } from './basics'

/** Filters a list, and divides it into pages. Only one page is in the document, however long the list is. */
export class Pager {
  private filter = ''
  private page = 0
  private total = 0

  constructor(private size: number) {}

  get filtered(): boolean {
    return this.filter !== ''
  }

  /** Returns the current page of the items whose text contains all words of the filter. */
  select<T>(items: T[], text?: (item: T) => string): T[] {
    const words = this.filter.toLowerCase().split(/\s+/)
    const matches =
      text && this.filter
        ? items.filter((item) => words.every((word) => text(item).toLowerCase().includes(word)))
        : items
    this.total = matches.length
    this.page = Math.max(0, Math.min(this.page, Math.ceil(this.total / this.size) - 1))
    return matches.slice(this.page * this.size, (this.page + 1) * this.size)
  }

  turnTo(page: number): void {
    this.page = page
    redraw()
  }

  input(label: string): Child {
    const oninput = (event: Event) => {
      this.filter = (event.target as HTMLInputElement).value
      this.turnTo(0)
    }
    return (
      <input
        type="search"
        aria-label={label}
        placeholder={label}
        aria-keyshortcuts="/"
        value={this.filter}
        oninput={oninput}
      />
    )
  }

  /** Returns the buttons for the list that select was last called with. */
  buttons(): Child {
    const end = Math.min(this.total, (this.page + 1) * this.size)
    return (
      this.total > this.size && (
        <div class="row pager">
          <span class="muted">
            {this.page * this.size + 1}–{end} of {this.total.toLocaleString('en')}
          </span>
          <button type="button" disabled={this.page === 0} onclick={() => this.turnTo(this.page - 1)}>
            Previous
          </button>
          <button type="button" disabled={end === this.total} onclick={() => this.turnTo(this.page + 1)}>
            Next
          </button>
        </div>
      )
    )
  }
}

export interface Column<T> {
  title: string
  cell(row: T): Child
  /** Hides the column if all its cells are empty. */
  optional?: boolean
  /** Makes the column numeric. A click on its title then sorts by this value, highest first. */
  value?(row: T): number
}

interface TableOptions<T> {
  columns: Column<T>[]
  key(row: T): string
  /** Returns the text that the filter searches. */
  text?(row: T): string
  /** Is shown if there are no rows. */
  empty: string
}

export class Table<T> {
  readonly pager = new Pager(50)
  private sortedBy?: Column<T>

  constructor(private options: TableOptions<T>) {}

  /** rows is undefined while they are loading. */
  view(rows: T[] | undefined): Child {
    if (!rows) return <Loading />
    const { key, text, empty } = this.options
    const value = this.sortedBy?.value
    const shown = this.pager.select(value ? rows.toSorted((a, b) => value(b) - value(a)) : rows, text)
    if (shown.length === 0) return <Empty>{this.pager.filtered ? 'Nothing matches the filter.' : empty}</Empty>
    const columns = this.options.columns.filter((column) => !column.optional || shown.some(column.cell))
    return [
      <table class="list">
        <thead>
          <tr>{columns.map((column) => this.header(column))}</tr>
        </thead>
        <tbody>
          {shown.map((row) => (
            <tr key={key(row)}>
              {columns.map((c) => (
                <td class={c.value && 'number'} data-title={c.title}>
                  {c.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>,
      this.pager.buttons(),
    ]
  }

  private header(column: Column<T>): Child {
    if (!column.value) return <th>{column.title}</th>
    const sorted = this.sortedBy === column
    const toggle = () => {
      this.sortedBy = sorted ? undefined : column
      this.pager.turnTo(0)
    }
    return (
      <th class="number" aria-sort={sorted && 'descending'}>
        <button onclick={toggle}>{column.title}</button>
      </th>
    )
  }
}

/** Returns the columns for rates and latency. trafficOf returns undefined for a row without recent requests. */
export function trafficColumns<T>(trafficOf: (row: T) => Traffic | undefined): Column<T>[] {
  const column = (title: string, pick: (t: Traffic) => number, show: (value: number, t: Traffic) => Child): Column<T> => {
    const value = (row: T) => {
      const traffic = trafficOf(row)
      return traffic ? pick(traffic) : -1
    }
    const cell = (row: T) => {
      const traffic = trafficOf(row)
      return traffic ? show(pick(traffic), traffic) : <span class="muted">–</span>
    }
    return { title, value, cell }
  }
  return [
    column('Req/s', (t) => t.requestsPerSecond, compact),
    column('p50', (t) => t.p50Ms, duration),
    column('p99', (t) => t.p99Ms, duration),
    column('Not served', unservedRatio, (_, traffic) => unserved(traffic)),
    { title: 'Cache', optional: true, cell: (row) => cacheShares(trafficOf(row)) },
  ]
}

/** Returns the share of the requests that were not served. It stands out if some have failed, or if it is large. */
export function unserved(traffic: Traffic): Child {
  const ratio = unservedRatio(traffic)
  return (
    <span class={ratio >= 0.3 || traffic.errorsPerSecond > 0 ? 'bad' : 'muted'} title={outcomes(traffic)}>
      {percent(ratio)}
    </span>
  )
}

/** Returns the shares of hits, stale responses and misses, or nothing for a route without a cache. */
export function cacheShares(traffic: Traffic | undefined): Child {
  if (!traffic?.cache) return undefined
  const { hitsPerSecond: hits, stalePerSecond: stale, missesPerSecond: misses } = traffic.cache
  const share = (rate: number) => percent(rate / (hits + stale + misses))
  return [
    `${share(hits)} hits`,
    <small>
      <span class={stale > 0 && 'bad'}>{share(stale)} stale</span>, {share(misses)} misses
    </small>,
  ]
}
