import ClusterMessages
import Compression
import CoreTypes
import NIOCore

/// A decoder that splits the bytes of a connection into frames.
///
/// A frame has a four-byte length and a four-byte CRC-32, both little-endian, followed by a `ClusterMessage`. Without
/// the checksum, corruption that TCP and protobuf miss would be replicated permanently.
struct FrameDecoder: ByteToMessageDecoder {
    typealias InboundOut = Weir_Cluster_ClusterMessage

    mutating func decode(context: ChannelHandlerContext, buffer: inout ByteBuffer) throws -> DecodingState {
        let start = buffer.readerIndex
        guard let length = buffer.getInteger(at: start, endianness: .little, as: UInt32.self) else {
            return .needMoreData
        }
        guard length <= Frame.bytesLimit else { throw TransportError.frameTooLong(bytes: Int(length)) }
        guard buffer.readableBytes >= Frame.headerBytes + Int(length) else { return .needMoreData }
        let checksum = buffer.getInteger(at: start + 4, endianness: .little, as: UInt32.self)
        buffer.moveReaderIndex(forwardBy: Frame.headerBytes)
        let bytes = buffer.readBytes(length: Int(length)) ?? []
        guard Frame.checksum(bytes) == checksum else { throw TransportError.damaged }
        let message = try Weir_Cluster_ClusterMessage(serializedBytes: bytes)
        context.fireChannelRead(self.wrapInboundOut(message))
        return .continue
    }

    mutating func decodeLast(
        context: ChannelHandlerContext,
        buffer: inout ByteBuffer,
        seenEOF: Bool
    ) throws -> DecodingState { .needMoreData }
}

enum Frame {
    /// The maximum size of a frame.
    ///
    /// An append request holds 1 MiB of entries plus one more entry, which may be the largest command.
    static let bytesLimit = 64 << 20

    /// The maximum size of a command.
    ///
    /// An entry that is too large for a frame would block all subsequent entries.
    static let commandBytesLimit = 60 << 20
    static let headerBytes = 8

    static func encode(_ message: Weir_Cluster_ClusterMessage, _ allocator: ByteBufferAllocator) throws -> ByteBuffer {
        let bytes = message.serializedBytes()
        guard bytes.count <= Self.bytesLimit else { throw TransportError.frameTooLong(bytes: bytes.count) }
        var buffer = allocator.buffer(capacity: Self.headerBytes + bytes.count)
        buffer.writeInteger(UInt32(bytes.count), endianness: .little)
        buffer.writeInteger(Self.checksum(bytes), endianness: .little)
        buffer.writeBytes(bytes)
        return buffer
    }

    static func checksum(_ bytes: [UInt8]) -> UInt32 {
        unsafe bytes.withUnsafeBytes { unsafe CRC32.checksum($0) }
    }
}

/// An error that closes a connection between nodes.
enum TransportError: Error, Hashable, CustomStringConvertible {
    case frameTooLong(bytes: Int)
    /// The bytes were corrupted in transit, or the peer uses another protocol.
    case damaged
    case unexpected(String)
    /// A member connected to this node before this node had finished joining the cluster.
    case early
    /// The peer was removed from the cluster and may not know that yet.
    case removed(ReplicaID)

    var description: String {
        switch self {
        case .frameTooLong(let bytes):
            "a message of \(bytes) bytes exceeds the limit of \(Frame.bytesLimit) bytes"
        case .damaged: "the checksum of a message does not match: it was damaged in transit"
        case .unexpected(let what): what
        case .early: "this node is not a member yet"
        case .removed(let node): "node \(node) was removed from the cluster"
        }
    }
}
