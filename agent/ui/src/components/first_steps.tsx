// This file shows the main uses of the gateway on the overview. They are folded once there is a route.
import { mayWrite, showResult } from '../dialogs/dialog'
import { createSimpleRoute } from '../dialogs/edit'
import { maintenanceButton } from '../dialogs/maintenance'
import { h, onSubmit, type Child, type Fields } from '../lib/dom'
import { isTeam, live } from '../live'
import { errorMessage } from './basics'

export const needsFirstSteps = (): boolean => live.status?.table.routes === 0 && !isTeam()

const Step = (p: { title: string; children: Child }): JSX.Element => (
  <article class="tile stack" aria-label={p.title}>
    <h3>{p.title}</h3>
    {p.children}
  </article>
)

function command(text: string): Child {
  async function copy(): Promise<void> {
    try {
      await navigator.clipboard.writeText(text)
      showResult(<p>The command is copied.</p>)
    } catch {
      showResult(errorMessage('The browser doesn’t let this page copy. Select the command instead.'))
    }
  }
  return (
    <div class="command">
      <code>{text}</code>
      <button aria-label={`Copy ${text}`} onclick={copy}>
        Copy
      </button>
    </div>
  )
}

function routeForm(): Child {
  const submit = (field: Fields): Promise<void> =>
    createSimpleRoute(field('id'), field('path'), field('backend')).catch((error: unknown) => showResult(errorMessage(error)))
  return (
    <form class="stack" onsubmit={onSubmit(submit)}>
      <label>
        Name <input name="id" placeholder="shop" autocomplete="off" required />
      </label>
      <label>
        Path <input name="path" value="/{**rest}" required />
      </label>
      <label>
        Backend <input name="backend" placeholder="http://127.0.0.1:9001" required />
      </label>
      <div>
        <button class="primary">Review the route</button>
      </div>
    </form>
  )
}

export function firstSteps(): Child {
  const onLoopback = /^(127\.|\[::1\]|$)/.test(live.status?.listeners.gossip ?? '')
  return (
    <details class="card first-steps" open={needsFirstSteps()}>
      <summary>Get started</summary>
      <div class="tiles padded">
        {mayWrite() && <Step title="Add a route">{routeForm()}</Step>}
        <Step title="Join more nodes">
          {onLoopback && (
            <p>
              Other hosts can’t reach this node yet. First start it with <code>--gossip 0.0.0.0:7946</code>.
            </p>
          )}
          <p>Create a token on this node’s host:</p>
          {command('agent token join')}
          <p>Start a node with it on each other host:</p>
          {command('agent run --gossip 0.0.0.0:7946 --join TOKEN')}
        </Step>
        <Step title="Announce a service">
          <p>Start your program like this on the host of a node. It gets requests for as long as it runs.</p>
          {command("agent announce --route stock --path '/stock/{**rest}' --port 9003 -- PROGRAM")}
        </Step>
        <Step title="Run a maintenance">
          <p>All nodes answer with 503 until it ends. The page of a cluster has a button for one service.</p>
          <div>{needsFirstSteps() ? maintenanceButton('') : command('agent maintenance on')}</div>
        </Step>
      </div>
    </details>
  )
}
