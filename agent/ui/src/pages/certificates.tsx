import { Badge, Card, Heading, Time, type Tone } from '../components/basics'
import { Table } from '../components/table'
import { h, type Child } from '../lib/dom'
import { count } from '../lib/format'
import { getLive, type Page } from '../live'

interface Certificate {
  name: string
  source: string
  layer: 'key' | 'file' | 'acme'
  hosts: string[] | null
  default: boolean
  issuer: string
  notBefore: string
  notAfter: string
  fingerprint: string
}

interface Host {
  host: string
  origin: string
  state: string
  reason?: string
  nextAttempt?: string
  notAfter?: string
}

interface Lists {
  certificates: Certificate[]
  hosts: Host[]
}

/** The states of hosts, in the order of the list. */
const states = new Map<string, { label: string; tone: Tone }>([
  ['failed', { label: 'failed', tone: 'bad' }],
  ['waiting-for-dns', { label: 'waiting for DNS', tone: 'warn' }],
  ['ordered', { label: 'ordered', tone: 'accent' }],
  ['served', { label: 'served', tone: 'good' }],
])
const order: string[] = [...states.keys()]
const labelOf = (state: string): string => states.get(state)?.label ?? state

const hostTable = new Table<Host>({
  columns: [
    { title: 'Host', cell: (host) => [host.host, <small>{host.origin}</small>] },
    {
      title: 'State',
      cell: (host) => <Badge tone={states.get(host.state)?.tone ?? 'plain'}>{labelOf(host.state)}</Badge>,
    },
    { title: 'Reason', optional: true, cell: (host) => host.reason && <div class="prose">{host.reason}</div> },
    { title: 'Next attempt', optional: true, cell: (host) => host.nextAttempt && <Time at={host.nextAttempt} /> },
    { title: 'Expires', optional: true, cell: (host) => host.notAfter && <Time at={host.notAfter} /> },
  ],
  key: (host) => host.host,
  text: (host) => [host.host, host.origin, labelOf(host.state), host.reason].join(' '),
  empty: 'No host gets its certificate by ACME. The section gateway/config/acme selects such hosts.',
})

const unfoldedHosts = 4

const hostList = (hosts: string[]): Child => [
  hosts.slice(0, unfoldedHosts).join(', '),
  hosts.length > unfoldedHosts && (
    <details>
      <summary>and {hosts.length - unfoldedHosts} more</summary>
      {hosts.slice(unfoldedHosts).join(', ')}
    </details>
  ),
]

const certificateTable = new Table<Certificate>({
  columns: [
    { title: 'Certificate', cell: (c) => [c.name, <small>{c.layer === 'acme' ? 'ACME' : c.source}</small>] },
    { title: 'Hosts', cell: (c) => [hostList(c.hosts ?? []), c.default && <small>default for other hosts</small>] },
    { title: 'Issuer', cell: (c) => c.issuer },
    { title: 'State', cell: validity },
    { title: 'Expires', cell: (c) => <Time at={c.notAfter} /> },
  ],
  key: (c) => [c.source, c.name, c.fingerprint].join(' '),
  text: (c) => [c.name, c.layer, c.source, c.issuer, c.fingerprint, ...(c.hosts ?? [])].join(' '),
  empty: 'There are no certificates yet. Add one with agent certs set, or obtain them with gateway/config/acme.',
})

/** The same as ExpiryWarning in gateway/certs. */
const expiringMs = 14 * 86_400_000

function validity(c: Certificate): Child {
  const [start, end, now] = [Date.parse(c.notBefore), Date.parse(c.notAfter), Date.now()]
  if (now > end) return <Badge tone="bad">expired</Badge>
  if (now < start) return <Badge tone="warn">not valid yet</Badge>
  // A short-lived certificate is only late once its renewal is due.
  const lifetime = end - start
  const warningMs = lifetime <= expiringMs ? lifetime / 4 : Math.min(expiringMs, lifetime / 3)
  if (end - now < warningMs) return <Badge tone="warn">expiring</Badge>
  return <Badge tone="good">valid</Badge>
}

function summary({ certificates, hosts }: Lists): string {
  const byState = Map.groupBy(hosts, (host) => labelOf(host.state))
  const shares = [...byState].map(([label, list]) => `${list.length.toLocaleString('en')} ${label}`)
  const total = count(certificates.length, 'certificate')
  return hosts.length > 0 ? `${total} · ${count(hosts.length, 'host')}: ${shares.join(', ')}` : total
}

/** Long lists are megabytes, so they are loaded less often: every 10 s for 5,000 hosts and their certificates. */
const pausePerRowMs = 1

export function certificatesPage(): Page {
  let lists: Lists | undefined
  let nextLoad = 0
  return {
    title: 'Certificates',
    // It ignores whether the configuration has changed, because states and files change without a revision.
    async load(signal: AbortSignal): Promise<void> {
      if (performance.now() < nextLoad) return
      const { certificates = [], hosts = [] } = await getLive<Partial<Lists>>(['certs'], signal)
      lists = {
        certificates: certificates.toSorted((a, b) => Date.parse(a.notAfter) - Date.parse(b.notAfter)),
        hosts: hosts.toSorted((a, b) => order.indexOf(a.state) - order.indexOf(b.state)),
      }
      nextLoad = performance.now() + (certificates.length + hosts.length) * pausePerRowMs
    },
    view: (): Child => [
      <Heading title="Certificates" detail={lists && summary(lists)} />,
      <Card title="Hosts for ACME" actions={hostTable.pager.input('Filter hosts')}>
        {hostTable.view(lists?.hosts)}
      </Card>,
      <Card title="All certificates" actions={certificateTable.pager.input('Filter certificates')}>
        {certificateTable.view(lists?.certificates)}
      </Card>,
    ],
  }
}
