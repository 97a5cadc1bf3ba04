import ClusterMessages
import Compression
import CoreTypes
import NIOCore

/// Cuts the bytes of a connection into frames: four bytes of length and four of the CRC-32, lowest first, and a
/// `ClusterMessage`.
///
/// What TCP and a protobuf message don't notice would be replicated for good.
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
    /// An append request has entries of 1 MiB and one more, which may be the largest command.
    static let bytesLimit = 64 << 20

    /// Of a command: an entry that no frame can carry would hold up all that come behind it.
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

/// Why a connection between nodes can't go on.
enum TransportError: Error, Hashable, CustomStringConvertible {
    case frameTooLong(bytes: Int)
    /// Its bytes aren't those that were sent, or somebody speaks another protocol.
    case damaged
    case unexpected(String)
    /// Whoever let this node in is faster than the answer that tells it.
    case early
    /// Somebody speaks who was removed from the cluster, and may not know it.
    case removed(ReplicaID)

    var description: String {
        switch self {
        case .frameTooLong(let bytes):
            "a message of \(bytes) bytes is more than the \(Frame.bytesLimit) that are allowed"
        case .damaged: "the checksum of a message doesn't fit: it was damaged on its way"
        case .unexpected(let what): what
        case .early: "this node isn't a member yet"
        case .removed(let node): "node \(node) was removed from the cluster"
        }
    }
}
