import { after } from 'node:test'
import './pages.js'
import './changes.js'
import './rollouts.js'
import './certificates.js'
import './operations.js'
import { cleanUp } from './nodes.js'

after(cleanUp)
