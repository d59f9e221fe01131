package cli

// keyFlags are those of CA rotation and encryption at rest.
var keyFlags = map[string]flag{
	"continue of encryption": {usage: "continue the change that is under way, and never begin one", typed: true},
	"finish of rotate-ca":    {usage: "distrust the old keys; this cannot be rolled back", typed: true},
	"force of rotate-ca":     {usage: "continue even if clients may still depend on the keys that are replaced or withdrawn", typed: true},
	"from of rotate-ca":      {usage: "directory with the new CAs and keys, named as in the certificates directory", typed: true},
	"key-file of rotate-ca":  {usage: "file with the key of the rotation, or - for standard input (default: rotation.key in the certificates directory)", typed: true},
	"rollback of encryption": {usage: "take back the change that is under way; possible until its stage drop", typed: true},
	"rollback of rotate-ca":  {usage: "return to the old keys, and distrust the new ones", typed: true},
	"status of rotate-ca":    {usage: "show the stage and what stands in the way of the next one; change nothing", typed: true},
}
