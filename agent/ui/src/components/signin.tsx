import { forgetData, setToken, token } from '../api'
import { h, onSubmit, redraw, type Fields } from '../lib/dom'
import { pollError, refresh } from '../live'
import { errorMessage } from './basics'

function signIn(field: Fields): void {
  setToken(field('token').replace(/^(Authorization:\s*)?Bearer\s+/i, ''))
  refresh()
  redraw()
}

/** Forgets the token, and all data that was read with it. */
export function signOut(): void {
  setToken('')
  forgetData()
}

/** Names the node if it is on loopback with another port than the default, where the command would not find it. */
function addressFlag(): string {
  const isFound = location.protocol === 'https:' || location.port === '8500'
  return isFound ? '' : ` --addr ${location.host}`
}

export function SignIn() {
  return (
    <form class="card stack signin" onsubmit={onSubmit(signIn)}>
      <h1>Sign in</h1>
      <p class="muted">
        This node needs a token. On its host, as the user who runs the node, run{' '}
        <code>agent token create NAME --role read{addressFlag()}</code>. The role read can see all pages, and the role
        write can also make changes.
      </p>
      <label>
        Token <input name="token" type="password" autocomplete="off" pattern="[ -~]+" required autofocus />
      </label>
      {token() && errorMessage(pollError())}
      <button class="primary">Sign in</button>
    </form>
  )
}
