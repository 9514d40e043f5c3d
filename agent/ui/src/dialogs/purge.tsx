import { call } from '../api'
import { h, type Child, type Fields } from '../lib/dom'
import type { Receipt } from '../types'
import { finish, onNodes, openDialog, writeButton } from './dialog'
import { Field } from './form'

const kinds: Record<string, string> = {
  url: 'One URL',
  prefix: 'All URLs that begin with',
  tag: 'All responses with the tag',
  route: 'All responses of the route',
}

async function purge(kind: string, value: string): Promise<void> {
  const options = { body: JSON.stringify({ [kind]: value }), query: { wait: 'all' } }
  const receipt = await call<Receipt>('POST', ['cache', 'purge'], options)
  finish(`The responses are purged ${onNodes(receipt)}.`, receipt)
}

function fields(): Child {
  return [
    <label>
      What to remove
      <select name="kind">
        {Object.entries(kinds).map(([kind, text]) => (
          <option value={kind}>{text}</option>
        ))}
      </select>
    </label>,
    <Field label="URL, tag or route" name="value">
      <input name="value" autocomplete="off" spellcheck="false" required />
      <small>A path alone, such as /news, selects all hosts.</small>
    </Field>,
  ]
}

/** Returns the button that removes responses from the cache of all nodes: those of a route, or those that the user names. */
export function purgeButton(route?: string): Child {
  const run = (field: Fields): Promise<void> => (route ? purge('route', route) : purge(field('kind'), field('value')))
  const body = (): Child => (route ? <p>All nodes will remove the cached responses of {route}.</p> : fields())
  return writeButton('Purge cache', () => openDialog({ title: 'Purge the cache', name: `Purge ${route}`, body, action: { label: 'Purge', run } }))
}
