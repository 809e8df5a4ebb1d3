package helm

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// createVolumes creates the pod's volumes and the root directories of its containers. As with the kubelet, root owns each volume, and the pod's user has
// access only through fsGroup.
func (p *pod) createVolumes() error {
	for _, v := range p.Spec.Volumes {
		dir := p.path("volumes", v.Name)
		if v.PersistentVolumeClaim != nil {
			var err error
			if dir, err = p.k.claimDir(v.PersistentVolumeClaim.ClaimName); err != nil {
				return err
			}
		}
		p.volumes[v.Name] = dir
		err := errors.Join(os.MkdirAll(dir, 0o755), os.Chown(dir, 0, p.Spec.SecurityContext.FSGroup), os.Chmod(dir, 0o775|fs.ModeSetgid), p.project(&v))
		if err != nil {
			return err
		}
	}
	for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		p.createRoot(&c)
	}
	return nil
}

// claimDir returns the directory of a PersistentVolumeClaim. A new one contains lost+found, like an ext4 file system.
func (k *kubernetes) claimDir(name string) (string, error) {
	var claim struct{ Metadata metadata }
	if err := k.call("GET", core("persistentvolumeclaims/"+name), nil, &claim); err != nil {
		return "", err
	}
	dir := k.path("claims", claim.Metadata.UID)
	return dir, os.MkdirAll(filepath.Join(dir, "lost+found"), 0o700)
}

// refreshVolumes updates the files of a running pod, as the kubelet does some time after a Secret or ConfigMap has changed.
func (p *pod) refreshVolumes() {
	p.k.Helper()
	for _, v := range p.Spec.Volumes {
		p.k.must(p.project(&v))
	}
}

// project writes the files of a volume in the kubelet's layout. Each file is a link into ..data, which is a link that an update replaces atomically.
func (p *pod) project(v *volume) error {
	files := map[string][]byte{}
	for _, s := range append(v.Projected.Sources, v.source) {
		more, err := p.files(s)
		if err != nil {
			return err
		}
		maps.Copy(files, more)
	}
	if len(files) == 0 {
		return nil
	}
	dir := p.volumes[v.Name]
	version, err := os.MkdirTemp(dir, "..")
	if err != nil {
		return err
	}
	mode := cmp.Or(v.ConfigMap, v.Secret, v.DownwardAPI, &selection{DefaultMode: v.Projected.DefaultMode}).DefaultMode
	errs := []error{os.Chmod(version, 0o755)}
	for name, content := range files {
		file := filepath.Join(version, name)
		errs = append(errs, os.WriteFile(file, content, mode), os.Chown(file, 0, p.Spec.SecurityContext.FSGroup))
		if err := os.Symlink("..data/"+name, filepath.Join(dir, name)); !errors.Is(err, fs.ErrExist) {
			errs = append(errs, err)
		}
	}
	next := filepath.Join(dir, "..data_tmp")
	return errors.Join(append(errs, os.Symlink(filepath.Base(version), next), os.Rename(next, filepath.Join(dir, "..data")))...)
}

// files returns the files that a source provides, by name.
func (p *pod) files(s source) (map[string][]byte, error) {
	files := map[string][]byte{}
	switch from := cmp.Or(s.ConfigMap, s.Secret); {
	case s.ServiceAccountToken != nil:
		var request struct{ Status struct{ Token string } }
		err := p.k.call("POST", core("serviceaccounts/"+p.Spec.ServiceAccountName+"/token"), object{"spec": object{}}, &request)
		return map[string][]byte{s.ServiceAccountToken.Path: []byte(request.Status.Token)}, err
	case s.DownwardAPI != nil:
		for _, item := range s.DownwardAPI.Items {
			files[item.Path] = []byte(p.field(item.FieldRef))
		}
	case from != nil:
		data, err := p.k.data(cmp.Or(from.Name, from.SecretName), from == s.Secret)
		if err != nil && from.Optional {
			return nil, nil
		}
		if len(from.Items) == 0 {
			maps.Copy(files, data)
		}
		for _, item := range from.Items {
			if files[item.Path] = data[item.Key]; err == nil && data[item.Key] == nil {
				err = fmt.Errorf("%s has no key %s", cmp.Or(from.Name, from.SecretName), item.Key)
			}
		}
		return files, err
	}
	return files, nil
}
