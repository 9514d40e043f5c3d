import { redraw } from './dom'

const intervalMs = 2000

/** Runs a task repeatedly, with a pause after each run. */
export class Poller {
  /** The error of the last run if it failed, or of the current one if it is overdue. */
  error: unknown
  private controller = new AbortController()
  private timer = 0

  /** A run that exceeds limitMs counts as failed. It goes on, so that a large response on a slow link still arrives. */
  constructor(
    private task: (signal: AbortSignal) => Promise<void>,
    private limitMs: number,
  ) {}

  stop(): void {
    this.controller.abort()
    clearTimeout(this.timer)
  }

  /** Cancels the current run, and starts the next one at once. */
  async start(): Promise<void> {
    this.stop()
    this.controller = new AbortController()
    const { signal } = this.controller
    this.timer = setTimeout(() => this.report(new Error('The node does not answer in time.')), this.limitMs)
    const error = await this.task(signal).catch((error: unknown) => error)
    if (signal.aborted) return
    clearTimeout(this.timer)
    this.timer = setTimeout(() => this.start(), intervalMs)
    this.report(error)
  }

  private report(error: unknown): void {
    this.error = error
    redraw()
  }
}
