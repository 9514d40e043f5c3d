// This file starts the dashboard. The fragment of the URL selects the page, such as #/routes/shop.
import { adoptAddress, token } from './api'
import { Badge, errorMessage } from './components/basics'
import { canaryBanner, unconfirmedBanner } from './components/rollouts'
import { SignIn, signOut } from './components/signin'
import { dialogView, leaveDialog, resultView, showResult } from './dialogs/dialog'
import { maintenanceBanner, otherNodesBanners, plannedBanner } from './dialogs/maintenance'
import { h, render, restoreFocus, type Child } from './lib/dom'
import { names, revision } from './lib/format'
import { activeMaintenances, isOutdated, isTeam, live, needsToken, plannedMaintenances, pollError, refresh, showPage, stopPolling, type Page } from './live'
import { certificatesPage } from './pages/certificates'
import { clusterPage } from './pages/cluster'
import { clustersPage } from './pages/clusters'
import { consumersPage } from './pages/consumers'
import { eventsPage } from './pages/events'
import { HistoryPage } from './pages/history'
import { overviewPage } from './pages/overview'
import { routePage, routesPage } from './pages/routes'
import { ThemeSelect } from './theme'

interface Section {
  path: string
  title: string
  open(id: string): Page
  /** The page needs keys or operations that a team doesn't have. */
  notForTeams?: boolean
}

const overview: Section = { path: '', title: 'Overview', open: overviewPage }
const sections: Section[] = [
  overview,
  { path: 'routes', title: 'Routes', open: (id) => (id ? routePage(id) : routesPage()) },
  { path: 'clusters', title: 'Clusters', open: (id) => (id ? clusterPage(id) : clustersPage()) },
  { path: 'consumers', title: 'Consumers', open: consumersPage, notForTeams: true },
  { path: 'certificates', title: 'Certificates', open: certificatesPage, notForTeams: true },
  { path: 'events', title: 'Events', open: eventsPage, notForTeams: true },
  { path: 'history', title: 'History', open: (prefix) => new HistoryPage(prefix) },
]

let section = overview
let visits = 0

function navigate(): void {
  adoptAddress()
  leaveDialog()
  const [, path, ...rest] = location.hash.split('/')
  section = sections.find((s) => s.path === path) ?? overview
  // Unlike decodeURIComponent, URLSearchParams accepts a stray percent sign.
  const page = section.open(new URLSearchParams(`id=${rest.join('/')}`).get('id') ?? '')
  document.title = `${page.title} · Grapevine`
  visits++
  showPage(page)
  showResult(undefined)
  if (visits > 1) document.querySelector('main')?.focus()
  scrollTo(0, 0)
}

function topBar(): Child {
  const status = !needsToken() && live.status
  const shown: Section[] = sections.filter((s) => !(s.notForTeams && isTeam()))
  return (
    <header class="top">
      <span class="brand">
        <img src="icon.svg" alt="" width="24" height="24" />
        Grapevine
      </span>
      <nav aria-label="Pages">
        {shown.map((s) => (
          <a href={`#/${s.path}`} aria-current={s === section && 'page'}>
            {s.title}
          </a>
        ))}
      </nav>
      <div class="row">
        {status && (
          <span class="muted node">
            {status.name} · revision {revision(status.rev)}
          </span>
        )}
        {status && (isOutdated() ? <Badge tone="bad">Outdated</Badge> : <Badge tone="good">Live</Badge>)}
        <ThemeSelect />
        {token() && <button onclick={signOut}>Sign out</button>}
      </div>
    </header>
  )
}

/** It stays in view while the page scrolls. */
function pollWarning(): Child {
  const message = errorMessage(pollError(), isOutdated() ? 'This page may be outdated. It keeps trying to update.' : undefined)
  return message && <div class="poll-warning">{message}</div>
}

function banners(): Child {
  const missing = live.stats?.nodes.filter((n) => n.problem).map((n) => n.node) ?? []
  return [
    missing.length > 0 && <p class="notice warn">The statistics don’t include {names(missing)}.</p>,
    live.stats?.truncated && (
      <p class="notice warn">
        There are too many active routes or failing destinations to list all. The totals are complete.
      </p>
    ),
    activeMaintenances().map(maintenanceBanner),
    otherNodesBanners(),
    plannedMaintenances().map(plannedBanner),
    live.status?.unconfirmed && unconfirmedBanner(live.status.unconfirmed),
    section !== overview && live.status?.table.canary && canaryBanner(live.status.table.canary),
  ]
}

function draw(): void {
  if (needsToken()) stopPolling()
  const focused = document.activeElement
  render(document.body, [
    topBar(),
    !needsToken() && pollWarning(),
    <main key={String(visits)} tabindex="-1" class={!needsToken() && isOutdated() && 'outdated'}>
      {needsToken() ? <SignIn /> : [banners(), live.page?.view()]}
    </main>,
    dialogView(),
    resultView(),
  ])
  // An element loses the focus when its row moves in a sorted table.
  if (focused instanceof HTMLElement && focused !== document.activeElement) restoreFocus(focused)
}

function focusFilter(event: KeyboardEvent): void {
  const filter = document.querySelector<HTMLElement>('input[type=search]')
  if (event.key !== '/' || !filter || document.activeElement?.closest('input, select, dialog')) return
  event.preventDefault()
  filter.focus()
}

document.addEventListener('redraw', draw)
document.addEventListener('keydown', focusFilter)
document.addEventListener('visibilitychange', () => needsToken() || refresh())
addEventListener('hashchange', navigate)
navigate()
