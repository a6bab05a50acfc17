package access

import (
	"bytes"
	"encoding/binary"
	"io"
	"net/http"
	"path"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	pb "github.com/frostfed/frostfed/api/v1"
)

const (
	// bytesPerValue turns the limit on a large body into a limit on its values. An empty message in a list takes two
	// bytes on the wire and about a hundred in memory, so the size alone does not bound a decoded request.
	bytesPerValue = 32

	envelopeSize = 5  // the flags and the length before each message of gRPC
	maxDepth     = 16 // no request nests as deeply
)

// checkValues refuses a large request with too many values. Package httpd has already read the body within its limit.
func checkValues(r *http.Request) error {
	limit := int(largeBodies[r.URL.Path] / bytesPerValue)
	if limit == 0 || r.Body == nil {
		return nil
	}

	body, err := io.ReadAll(r.Body)
	if err != nil {
		return invalid("read the request: %v", err)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	if countValues(r.URL.Path, r.Header.Get("Content-Type"), body) > limit {
		return refuse(pb.ErrorInfo_REASON_LIMIT_REACHED, "the operator's socket has no such limit",
			"the request has more than %d values", limit)
	}
	return nil
}

// countValues returns at least the number of messages and list elements that a body decodes to.
func countValues(procedure, contentType string, body []byte) int {
	mediaType, _, _ := strings.Cut(strings.ToLower(contentType), ";")
	if strings.Contains(mediaType, "json") {
		return bytes.Count(body, []byte("{")) + bytes.Count(body, []byte(","))
	}

	service, method := path.Split(procedure)
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(
		protoreflect.FullName(strings.Trim(service, "/") + "." + method))
	m, ok := d.(protoreflect.MethodDescriptor)
	if err != nil || !ok {
		return len(body)
	}

	if strings.Contains(mediaType, "grpc") && len(body) >= envelopeSize {
		if int(binary.BigEndian.Uint32(body[1:])) != len(body)-envelopeSize { // Connect would decode a second message
			return len(body)
		}
		body = body[envelopeSize:]
	}
	return countFields(m.Input(), body, maxDepth)
}

// countFields counts the fields of an encoded message, including nested fields. Each byte that is not understood
// counts as a field.
func countFields(message protoreflect.MessageDescriptor, data []byte, depth int) int {
	count := 0
	for len(data) > 0 {
		number, wireType, size := protowire.ConsumeField(data)
		if size < 0 || depth == 0 {
			return count + len(data)
		}
		count++
		if f := message.Fields().ByNumber(number); f != nil && f.Message() != nil && wireType == protowire.BytesType {
			_, _, tagSize := protowire.ConsumeTag(data)
			nested, _ := protowire.ConsumeBytes(data[tagSize:]) // ConsumeField has checked the length
			count += countFields(f.Message(), nested, depth-1)
		}
		data = data[size:]
	}
	return count
}
