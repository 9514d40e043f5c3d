import { after } from 'node:test'
import './pages.js'
import './changes.js'
import './rollouts.js'
import './consumers.js'
import './certificates.js'
import './results.js'
import './forms.js'
import './sessions.js'
import './truth.js'
import './operations.js'
import { cleanUp } from './nodes.js'

after(cleanUp)
