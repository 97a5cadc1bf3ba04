package import Columns
internal import Glibc
internal import PathCalls

/// The file that the option `schema` names.
package enum SchemaFile {
    /// Parses the file at a path, or the option itself if it is JSON.
    package static func load<Schema>(
        _ option: String,
        _ parse: ([UInt8]) throws(QueryError) -> Schema
    ) throws(QueryError) -> Schema {
        let isInline = option.first { !$0.isWhitespace && $0 != "\u{FEFF}" }.map { "{[\"".contains($0) } ?? false
        do { return try parse(isInline ? Array(option.utf8) : self.contents(of: option)) } catch {
            throw error.prefixed(
                with: isInline ? "cannot read the option schema" : "cannot read the schema '\(option)'"
            )
        }
    }

    private static func contents(of path: String) throws(QueryError) -> [UInt8] {
        guard !GuardedPaths.include(path) else { throw .invalidSchema("programs may not read the node's own files") }
        let descriptor = PathCalls.open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { throw .invalidSchema(unsafe String(cString: strerror(errno))) }
        defer { close(descriptor) }
        guard PathCalls.isRegularFile(path) else { throw .invalidSchema("it is not a regular file") }
        var (bytes, chunk) = ([UInt8](), [UInt8](repeating: 0, count: 64 << 10))
        while bytes.count <= AvroSchema.bytesLimit {
            let count = unsafe read(descriptor, &chunk, chunk.count)
            guard count >= 0 else { throw .invalidSchema(unsafe String(cString: strerror(errno))) }
            guard count > 0 else { return bytes }
            bytes += chunk[..<count]
        }
        throw .invalidSchema("it is larger than \(AvroSchema.bytesLimit >> 20) MiB")
    }
}
