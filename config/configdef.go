package config

import "kvorum/config/configdef"

// The types of config values and their errors. See package configdef.
type (
	Type      = configdef.Type
	Value     = configdef.Value
	Validator = configdef.Validator
	Error     = configdef.Error
)

// The values of Type.
const (
	Unknown  = configdef.Unknown
	Boolean  = configdef.Boolean
	String   = configdef.String
	Int      = configdef.Int
	Short    = configdef.Short
	Long     = configdef.Long
	Double   = configdef.Double
	List     = configdef.List
	Class    = configdef.Class
	Password = configdef.Password
)

// The kinds of Error.
const (
	InvalidConfig  = configdef.InvalidConfig
	InvalidRequest = configdef.InvalidRequest
)

// Short names for the validators that fill the tables of configs.
var atLeast, between, oneOf, oneOfFold, listOf = configdef.AtLeast, configdef.Between, configdef.OneOf, configdef.OneOfFold, configdef.ListOf

const notEmpty, emptyAllowed = configdef.NotEmpty, configdef.EmptyAllowed

type nonEmpty = configdef.NonEmpty

func invalid(format string, args ...any) *Error { return configdef.Invalid(format, args...) }
