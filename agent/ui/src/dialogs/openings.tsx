// This file tries a write, and makes the user accept what it would open.
import { ApiError } from '../api'
import { Faults } from '../components/basics'
import { h, type Child } from '../lib/dom'
import { names } from '../lib/format'
import { getLive } from '../live'
import type { Entry, Fault, Finding, KeyChange, Receipt, Route } from '../types'
import { noticeList } from './dialog'

/** The warnings that end a restriction. The node refuses only some of these writes. */
const openingCodes = ['restriction_ended', 'restriction_bypassed', 'requests_opened', 'requirement_weakened', 'service_published', 'rollout_opens']

const nameOf = (f: Finding): string => `${f.code}:${f.keys[0]}`
const namesOf = (findings: Finding[]): string => [...new Set(findings.map(nameOf))].join(',')

/** Returns the receipt of a dry run, and the findings that the user must accept. dryRun takes the names of accepted findings. */
export async function tryWrite<T extends Receipt>(dryRun: (accept?: string) => Promise<T>): Promise<[T, Finding[]]> {
  let refused: Finding[] = []
  const receipt = await dryRun().catch((error: unknown) => {
    if (!(error instanceof ApiError) || error.findings.length === 0) throw error
    refused = error.findings
    return dryRun(namesOf(refused))
  })
  const isNew = (f: Finding): boolean => !refused.some((r) => nameOf(r) === nameOf(f) && r.text === f.text)
  return [receipt, [...refused, ...(receipt.findings ?? []).filter((f) => openingCodes.includes(f.code) && f.severity !== 'info' && isNew(f))]]
}

/** Returns a view of what a write would open, and of its other notices. The form can't be sent until the box is ticked. */
export async function remarksView({ notices, findings = [] }: Receipt, opened: Finding[], changes: KeyChange[]): Promise<Child> {
  const repeated = findings.filter((f) => f.code === 'requests_opened' && f.severity === 'info' && opened.some((o) => o.keys[0] === f.keys[0]))
  const isOpening = (n: Fault): boolean => [...opened, ...repeated].some((f) => n.key === f.keys[0] && textOf(n).startsWith(f.text))
  const reworded = (n: Fault): Fault => {
    const remedy = findings.find((f) => f.remedy && n.problem.includes(f.remedy))?.remedy
    return remedy ? { ...n, problem: n.problem.replace(remedy, () => forEditor(remedy)) } : n
  }
  const others = noticeList(notices.filter((n) => !isOpening(n)).map(reworded))
  return opened.length === 0 ? others : [openingsView(opened, changes, await openedPaths(opened, changes)), others]
}

/** Returns a notice as the text of its finding begins. */
const textOf = ({ field, value, problem }: Fault): string => [[field, value && JSON.stringify(value)].filter(Boolean).join(' '), problem].filter(Boolean).join(': ')

function openingsView(findings: Finding[], changes: KeyChange[], paths: string[]): Child {
  const faults = findings.map((f) => ({ key: f.keys[0], problem: [f.text, remedyOf(f, changes)].filter(Boolean).join('; ') }))
  const isCertain = findings.some((f) => f.code !== 'not_reviewed')
  return (
    <div class="notice bad stack" role="alert">
      <p>This change {isCertain ? 'lets' : 'may let'} requests past an access rule, a tenant's own cluster or a maintenance. Nothing has been written yet.</p>
      <Faults faults={faults} />
      <label class="check">
        <input type="checkbox" name="accept" value={namesOf(findings)} required /> {isCertain ? 'Open these requests' : 'Write it without a review'}
        {paths.length > 0 && `: ${names(paths)}`}
      </label>
    </div>
  )
}

const routePrefix = 'gateway/routes/'
const fieldsOf = (entry?: Entry) => (entry?.value ?? {}) as Partial<Route> & Record<string, unknown>

/** Returns the paths of the routes that the findings name. Of two routes, the one that changes has the path that opens. */
async function openedPaths(findings: Finding[], changes: KeyChange[]): Promise<string[]> {
  const keys = findings.flatMap((f) => {
    const all = f.keys.filter((key) => key.startsWith(routePrefix))
    const changed = all.filter((key) => changes.some((c) => c.key === key))
    return changed.length > 0 ? changed : all
  })
  if (keys.length === 0) return []
  const { routes } = await getLive<{ routes: Route[] }>(['routes'])
  const paths = keys.flatMap((key) => {
    const { hosts, path } = routes.find((r) => routePrefix + r.id === key && !r.hidden) ?? fieldsOf(changes.find((c) => c.key === key)?.after)
    return path ? [hosts?.length ? `${path} on ${[hosts].flat().join(' and ')}` : path] : []
  })
  return [...new Set(paths)]
}

/** The text of a finding about an ended restriction begins with its field, whose present value is the remedy. */
function remedyOf({ keys, text, remedy }: Finding, changes: KeyChange[]): string | undefined {
  if (remedy) return forEditor(remedy)
  const field = /^\w+/.exec(text)?.[0] ?? ''
  const { before, after } = changes.find((c) => c.key === keys[0]) ?? {}
  const value = after && fieldsOf(before)[field]
  return value === undefined ? undefined : `to prevent that, keep ${field}: ${JSON.stringify(value)}`
}

/** Turns the command line's shorthand in a remedy into YAML, such as a.b=c into a: {b: c}. A command stays as it is. */
function forEditor(remedy: string): string {
  if (/\bagent \w/.test(remedy)) return remedy
  const yaml = (_: string, path: string, value: string): string => {
    const fields = path.split('.')
    return `${fields.join(': {')}: ${value}${'}'.repeat(fields.length - 1)}`
  }
  return remedy.replace('change it with --merge, which keeps', 'give it').replace(/\b([a-z][\w.]*)=(\[.*?\]|[\w-]+)/g, yaml)
}
