package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/certs"
	"grapevine/gateway/spec"
	"grapevine/internal/base/dirgate"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// localCertificates is the local value with the certificate files that the node uses, one in each line.
const localCertificates = "agent/certificate-files"

// openCertificates reads the files with certificates for clients. If KeepLastGood is set, the node starts even
// if some of them can't be used.
func (a *Agent) openCertificates() error {
	if a.gateway == nil {
		return nil
	}
	a.certificates = certs.NewWatcher(a.gateway.Certificates(), a.logger)
	before, _ := a.store.Local(localCertificates)
	a.certificates.Remember(strings.Split(string(before), "\n"), func(files []string) {
		if err := a.store.SetLocal(localCertificates, []byte(strings.Join(files, "\n")+"\n")); err != nil {
			a.logger.Warn("can't record which certificate files are in use, so the next start won't notice their loss", "err", err)
		}
	})
	use, err := a.prepareCertificates(a.file, a.settings)
	if err != nil && !a.config.KeepLastGood {
		return err
	}
	use()
	return nil
}

// warnWithoutCertificate waits until the node serves its cluster's configuration, which may have certificates.
func (a *Agent) warnWithoutCertificate(ctx context.Context) {
	for a.waiting() != "" {
		if !sleep.For(ctx, time.Second) {
			return
		}
	}
	if a.gateway.Wait(ctx, a.store.View().Rev()) == nil && a.gateway.Certificates().FirstExpiry().IsZero() {
		a.logger.Warn("the HTTPS listener refuses all connections, because it has no certificate yet: set one with --cert or agent certs set, or obtain one with gateway/config/acme")
	}
}

// prepareCertificates reads the files with certificates for clients from the locations in file and in the flags.
// use puts the certificates into service and can't fail.
func (a *Agent) prepareCertificates(file *spec.File, s settings) (use func(), err error) {
	if a.certificates == nil || !s.mayUseTLS() {
		return func() {}, nil
	}
	var flags []certs.Location
	for _, l := range a.config.Certificates {
		l.Cert, l.Key, l.Directory, l.PasswordFile = absolute(l.Cert), absolute(l.Key), absolute(l.Directory), absolute(l.PasswordFile)
		flags = append(flags, l)
	}
	return prepareCertificates(a.certificates, flags, file)
}

// prepareCertificates reads the files at the locations of the flags and of a static file. The error lists all files that
// can't be used.
func prepareCertificates(w *certs.Watcher, flags []certs.Location, file *spec.File) (use func(), err error) {
	locations := flags
	for _, f := range file.Certificates {
		locations = append(locations, certs.Location{Cert: f.Cert, Key: f.Key, Directory: f.Directory, Default: f.Default, PasswordFile: f.PasswordFile})
	}
	use, rejected := w.Prepare(locations)
	r := &resolver{file: file}
	for i := range locations {
		for _, p := range rejected[i] {
			if i < len(flags) {
				r.misuse("--cert: %s", p)
			} else {
				r.fault(spec.Fault{Key: "certificates", Field: fmt.Sprintf("[%d]", i-len(flags)), Problem: p.String()})
			}
		}
	}
	if len(r.usage) > 0 && len(r.faults) == 0 { // the flags are valid, but the files that they name are not
		return use, exit(exitInvalid, errors.Join(r.usage...))
	}
	return use, r.err()
}

// certificateProblems returns the problems with files that can't be used.
func (a *Agent) certificateProblems() []certs.Problem {
	if a.certificates == nil {
		return nil
	}
	return a.certificates.Problems()
}

// certificateAlarms returns the problems with certificates from files and keys that an operator must solve.
func (a *Agent) certificateAlarms() (alarms finding.Alarms) {
	for _, p := range a.certificateProblems() {
		if p.Text == dirgate.ErrHangs.Error() {
			alarms.Add(finding.DirectoryHangs, "certificates in %s; the previous ones stay in use", p).Subject = p.Path
			continue
		}
		f := alarms.Add(finding.CertificateFile, "certificate file %s", p)
		f.Subject = p.Path
		if a.certificates.Lacks() {
			f.Severity = finding.Critical
		}
	}
	if a.gateway == nil || a.settings.https.value == "" && !slices.ContainsFunc(a.gateway.Table().Listeners(), usesTLS) {
		return alarms
	}
	now := time.Now()
	for _, c := range a.gateway.Certificates().Expiring() {
		if c.Layer == certs.ACME { // renewed automatically; the service for ACME reports failures
			continue
		}
		kind, verb := finding.CertificateExpiring, "expires"
		if now.After(c.NotAfter) {
			kind, verb = finding.CertificateExpired, "expired"
		}
		renew := "replace the file"
		if c.Layer == certs.Keys {
			renew = "run agent certs set " + c.Name + " --cert FILE"
			entry, _ := a.store.View().Get(kv.Key(c.Source))
			if owner := spec.ManagerOf(c.Source, entry.Value); owner != "" {
				renew = fmt.Sprintf("renew the Secret that %q uses", owner)
			}
		}
		f := alarms.Add(kind, "certificate %s (%s) %s on %s", c.Name, c.Source, verb, c.NotAfter.UTC().Format(time.RFC3339))
		f.Subject, f.Remedy = c.Source, renew
		if now.After(c.NotAfter) {
			f.Since = c.NotAfter
		}
	}
	return alarms
}
