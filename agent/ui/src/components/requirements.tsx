// This file lists the requirements below the routes.
import { h, type Child } from '../lib/dom'
import { names } from '../lib/format'
import type { Requirement, Route } from '../types'
import { Badge, Card } from './basics'
import { Table } from './table'

interface Row extends Requirement {
  key: string
  routes: string[]
}

export class Requirements {
  private rows: Row[] = []

  private table = new Table<Row>({
    columns: [
      { title: 'Requirement', cell: (r) => r.id },
      { title: 'Mode', cell: (r) => (r.mode === 'invalid' ? <Badge tone="bad">invalid</Badge> : r.mode) },
      { title: 'Applies to', cell: (r) => names(r.routes) || 'no route' },
    ],
    key: (r) => r.key,
    empty: '',
  })

  set(routes: Route[], requirements: Requirement[]): void {
    const routesOf = new Map<string, string[]>(requirements.map((r) => [r.id, []]))
    for (const route of routes) route.requirements?.forEach((id) => routesOf.get(id)?.push(route.id))
    this.rows = requirements.map((r, i) => ({ ...r, key: String(i), routes: routesOf.get(r.id) ?? [] }))
  }

  view(): Child {
    return this.rows.length > 0 && <Card title="Requirements">{this.table.view(this.rows)}</Card>
  }
}
