package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/spf13/viper"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
)

// SettingsFile has the defaults of flags.
const SettingsFile = "/etc/hactl/config.yaml"

// SettingSource is the annotation of a flag that a setting has set: where the
// setting is.
const SettingSource = "setting-source"

// ApplySettings sets each flag that is not on the command line from its
// environment variable (HACTL_POD_NETWORK_CIDR for --pod-network-cidr) or from
// the settings file, whose keys are flag names. It returns a warning if other
// users can read secrets in the file.
func ApplySettings(c *cobra.Command, file string) (warnings []string, err error) {
	if runsAsService(c) {
		return applyServiceSettings(c, file), nil
	}
	v, err := ReadSettings(c.Root(), file)
	if err != nil {
		return nil, err
	}
	var problem error
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if problem == nil && takesSetting(v, f) {
			problem = applySetting(c, v, f, file)
		}
	})
	return exposedSecrets(v, file), problem
}

func takesSetting(v *viper.Viper, f *pflag.Flag) bool {
	return !f.Changed && settable(f.Name) && f.Annotations[typedOnly] == nil && v.IsSet(f.Name)
}

func applySetting(c *cobra.Command, v *viper.Viper, f *pflag.Flag, file string) error {
	source := Source(f.Name, file)
	if err := c.Flags().Set(f.Name, Setting(v, f)); err != nil {
		return faults.CodeUsage.Fault("the setting of --"+f.Name+" is not valid", err, "correct "+source)
	}
	return c.Flags().SetAnnotation(f.Name, SettingSource, []string{source})
}

// exposedSecrets returns a warning if the settings file has secrets and other
// users can read it.
func exposedSecrets(v *viper.Viper, file string) []string {
	secrets := slices.DeleteFunc(v.AllKeys(), func(key string) bool { return !Secret(key) || !v.InConfig(key) })
	info, err := os.Stat(file)
	if len(secrets) == 0 || err != nil || info.Mode().Perm()&0o077 == 0 {
		return nil
	}
	slices.Sort(secrets)
	return []string{fmt.Sprintf("other users can read %s in %s: its mode is %04o; run: chmod 600 %s", strings.Join(secrets, " and "), file, info.Mode().Perm(), file)}
}

// ReadSettings reads the file and the environment.
func ReadSettings(root *cobra.Command, file string) (*viper.Viper, error) {
	v, err := loadSettings(file)
	if err == nil {
		err = knownSettings(root, v, file)
	}
	if err != nil {
		return nil, err
	}
	v.AutomaticEnv()
	return v, nil
}

// loadSettings reads the file. With an error, it returns empty settings.
func loadSettings(file string) (*viper.Viper, error) {
	v := viper.New()
	v.SetEnvPrefix(strings.TrimSuffix(app.SettingPrefix, "_"))
	v.SetEnvKeyReplacer(strings.NewReplacer("-", "_"))
	v.SetConfigFile(file)
	data, err := textfile.Read(file)
	if err == nil {
		err = v.ReadConfig(bytes.NewReader(data))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return v, &faults.Fault{
			What: file + " cannot be read", Why: err,
			Fixes: faults.Words("write lines such as: node-name: cp-1"), Exit: faults.CodeUsage,
		}
	}
	return v, nil
}

// Setting returns the value of a flag as on a command line.
func Setting(v *viper.Viper, f *pflag.Flag) string {
	if _, isList := f.Value.(pflag.SliceValue); isList {
		return strings.Join(v.GetStringSlice(f.Name), ",")
	}
	return v.GetString(f.Name)
}

// AllFlags returns the flags of all commands that can be set outside the command
// line, by name.
func AllFlags(root *cobra.Command) map[string]*pflag.Flag {
	flags := map[string]*pflag.Flag{}
	add := func(f *pflag.Flag) {
		if settable(f.Name) && f.Annotations[typedOnly] == nil && flags[f.Name] == nil {
			flags[f.Name] = f
		}
	}
	var collect func(*cobra.Command)
	collect = func(c *cobra.Command) {
		c.Flags().VisitAll(add)
		c.PersistentFlags().VisitAll(add)
		for _, sub := range c.Commands() {
			collect(sub)
		}
	}
	collect(root)
	return flags
}

// knownSettings refuses keys that are not the name of a flag.
func knownSettings(root *cobra.Command, v *viper.Viper, file string) error {
	keys := slices.Sorted(maps.Keys(v.AllSettings()))
	if len(keys) == 0 {
		return nil // most runs need not collect all flags
	}
	known := AllFlags(root)
	for _, key := range keys {
		if known[key] == nil {
			return Usage(file+": "+key+" is not a setting", "keys are the names of flags; see: "+root.CommandPath()+" init --help")
		}
	}
	return nil
}

// settable reports whether a flag can be set outside the command line.
func settable(name string) bool { return name != "help" && name != "config" && name != "version" }

// Source returns where the setting of a flag comes from.
func Source(flag, file string) string {
	if name := EnvName(flag); os.Getenv(name) != "" {
		return "environment variable " + name
	}
	return file
}

// EnvName is the environment variable of a flag.
func EnvName(flag string) string {
	return app.SettingPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}
