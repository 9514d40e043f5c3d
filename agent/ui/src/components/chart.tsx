import { h, type Child } from '../lib/dom'
import type { Point } from '../series'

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

/** Maps times and values to percentages of a chart's width and height. */
export class Scale {
  readonly start: number
  readonly span: number
  /** The end of the vertical axis, which begins at zero. It is a round number, and so is its half. */
  readonly top: number

  constructor(points: Point[], leastTop = 1) {
    this.start = points[0]?.at ?? 0
    this.span = (points.at(-1)?.at ?? 0) - this.start || 1
    const peak = Math.max(leastTop, ...points.map((point) => point.value))
    const unit = 10 ** Math.floor(Math.log10(peak))
    this.top = unit * ([1, 2, 3, 4, 6, 8].find((n) => n * unit >= peak) ?? 10)
  }

  x(at: number): string {
    return (((at - this.start) / this.span) * 100).toFixed(2)
  }

  line(points: Point[]): string {
    return 'M' + points.map((p) => `${this.x(p.at)} ${(100 - (p.value / this.top) * 100).toFixed(1)}`).join('L')
  }

  area(points: Point[]): string {
    return segments(points)
      .map((part) => `${this.line(part)}V100H${this.x(part[0]?.at ?? 0)}Z`)
      .join('')
  }
}

/** Draws an area chart. Its children lie between the area and the line. */
export function Chart({ points, scale = new Scale(points), children }: { points: Point[]; scale?: Scale; children?: Child }) {
  const lines = segments(points).map((part) => scale.line(part))
  return (
    <svg class="chart" viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
      <path class="area" d={scale.area(points)} />
      {children}
      <path class="line" d={lines.join('')} />
    </svg>
  )
}
