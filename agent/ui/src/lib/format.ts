import { otherErrorRatio } from '../series'
import type { Traffic } from '../types'

const short = new Intl.NumberFormat('en', { notation: 'compact', maximumSignificantDigits: 3 })
const relativeTime = new Intl.RelativeTimeFormat('en')

export const compact = (n: number): string => short.format(Math.round(n * 100) / 100)

export const count = (n: number, noun: string): string => `${n.toLocaleString('en')} ${noun}${n === 1 ? '' : 's'}`

export const percent = (ratio: number): string => (ratio > 0 && ratio < 0.0001 ? '<0.01%' : `${compact(ratio * 100)}%`)

/** Lists why requests were not served, such as "3% failed, 40% refused". */
export function outcomes(t: Traffic): string {
  const shares = { failed: t.failedShare, abandoned: t.abandonedShare, refused: t.refusedShare, 'other 4xx': otherErrorRatio(t) }
  return Object.entries(shares)
    .flatMap(([outcome, share]) => (share ? `${percent(share)} ${outcome}` : []))
    .join(', ')
}

export function duration(ms: number): string {
  if (ms === 0) return '–'
  if (ms < 1) return '<1 ms'
  return ms < 999.5 ? `${compact(ms)} ms` : `${compact(ms / 1000)} s`
}

/** Returns a text such as "1 h 5 min" or "40 s". */
export function period(ms: number): string {
  const seconds = Math.round(ms / 1000)
  const parts = { h: Math.floor(seconds / 3600), min: Math.floor(seconds / 60) % 60, s: seconds % 60 }
  const shown = Object.entries(parts).filter(([, n]) => n > 0)
  return shown.map(([unit, n]) => `${n} ${unit}`).join(' ') || '0 s'
}

/** Returns a revision without its epoch, as the command line prints it. */
export const revision = (rev: string): string => rev.slice(rev.indexOf('.') + 1)

export const clock = (ms: number): string => new Date(ms).toTimeString().slice(0, 8)

/** Returns a text such as "in 3 days" or "5 minutes ago". */
export function relative(time: string, now = Date.now()): string {
  const seconds = (Date.parse(time) - now) / 1000
  for (const [unit, length] of [
    ['day', 86_400],
    ['hour', 3600],
    ['minute', 60],
  ] as const) {
    if (Math.abs(seconds) >= length) return relativeTime.format(Math.round(seconds / length), unit)
  }
  return relativeTime.format(Math.round(seconds), 'second')
}

/** Replaces the times in a text by relative ones. */
export const relativeTimes = (text: string, now: number): string =>
  text.replace(/\b(at|on|since) (\d{4}-\d\d-\d\dT[\d:]{8}Z)/g, (phrase: string, word: string, time: string): string => {
    if (Number.isNaN(Date.parse(time))) return phrase
    return word === 'since' ? `for ${relative(time, now).replace(/^in | ago$/, '')}` : relative(time, now)
  })

/** Lists the first few of total names. */
export function names(list: string[], total = list.length, limit = 4): string {
  const shown = list.slice(0, limit)
  return shown.join(', ') + (total > shown.length ? ` and ${total - shown.length} more` : '')
}

/** Returns a stored value as indented text. */
export function valueText(entry?: { value: unknown; encoding?: string }): string {
  if (!entry) return ''
  return entry.encoding ? String(entry.value) : JSON.stringify(entry.value, null, 2)
}
