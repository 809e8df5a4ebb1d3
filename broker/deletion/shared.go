package deletion

// SharedWith returns the part of a policy that a broker with the given defaults accepts. The bucket holds the records of all replicas, so the leader
// applies this policy to it instead of its own.
func (p Policy) SharedWith(d Defaults) Policy {
	if p.Basis.Delete && !d.Delete {
		return Policy{Ms: Unlimited, Bytes: Unlimited, Basis: noBasis}
	}
	if p.Basis.Ms >= 0 && (d.Ms < 0 || d.Ms > p.Ms) && p.Ms >= 0 {
		p.Ms, p.Basis.Ms = d.Ms, d.Ms
	}
	if p.Basis.Bytes >= 0 && (d.Bytes < 0 || d.Bytes > p.Bytes) && p.Bytes >= 0 {
		p.Bytes, p.Basis.Bytes = d.Bytes, d.Bytes
	}
	return p
}
