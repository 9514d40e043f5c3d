package services

import "grapevine/agent/internal/reviewing"

func (s *Set) reviewer() reviewing.Node { return reviewing.Of(s.gateway) }
