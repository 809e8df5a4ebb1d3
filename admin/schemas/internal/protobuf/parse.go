package protobuf

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

// parseFile returns the unlinked descriptor of a file, and whether the file is source rather than a base64 FileDescriptorProto.
func parseFile(text string) (file *descriptorpb.FileDescriptorProto, source bool, err error) {
	// Source always contains a space, a brace or a semicolon, and base64 never does.
	if data, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text)); err == nil {
		file = &descriptorpb.FileDescriptorProto{}
		return file, false, libraryError(proto.UnmarshalOptions{RecursionLimit: maxNested, AllowPartial: true}.Unmarshal(data, file))
	}
	file, err = parseSource(text)
	if located, ok := errors.AsType[reporter.ErrorWithPos](err); ok {
		err = fmt.Errorf("line %d, column %d: %w", located.GetPosition().Line, located.GetPosition().Col, located.Unwrap())
	}
	return file, true, err
}

func parseSource(text string) (_ *descriptorpb.FileDescriptorProto, err error) {
	if text, err = reduceSource(text); err != nil {
		return nil, err
	}
	defer func() { // Like protocompile.Compiler, report a panic in the parser as an error.
		if p := recover(); p != nil {
			err = fmt.Errorf("invalid syntax: the parser failed with %v", p)
		}
	}()
	tree, err := parser.Parse("", strings.NewReader(text), reporter.NewHandler(nil))
	if err != nil {
		return nil, err
	}
	if tree.Edition != nil { // The parser rejects later editions, which differ in features that decoding ignores.
		tree.Edition.Edition = ast.NewStringLiteralNode("2023", tree.Edition.Edition.Start())
	}
	// Validation would reject files that registries serve, such as those with an explicit map_entry option.
	result, err := parser.ResultFromAST(tree, false, reporter.NewHandler(reporter.NewReporter(tolerate, nil)))
	if err != nil && !errors.Is(err, reporter.ErrInvalidSource) { // ErrInvalidSource means that all errors were tolerated.
		return nil, err
	}
	return result.FileDescriptorProto(), nil
}

// tolerate ignores the violations of protoc's rules that leave the wire format clear.
func tolerate(err reporter.ErrorWithPos) error {
	if text := err.Error(); strings.Contains(text, "disallowed reserved range") || strings.Contains(text, "oneof must contain") {
		return nil
	}
	return err
}

// option returns the value of a standard option in a source file, or an empty string if the option is not set.
func option(all []*descriptorpb.UninterpretedOption, name string) string {
	for _, o := range all {
		if len(o.Name) == 1 && !o.Name[0].GetIsExtension() && o.Name[0].GetNamePart() == name {
			return o.GetIdentifierValue() + string(o.StringValue)
		}
	}
	return ""
}
