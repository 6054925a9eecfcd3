internal import MarblePostgresValues

#if Security
    internal import MarbleAuth
    internal import NIOCore

    /// The messages by which a client proves that it has a password or a token.
    struct LoginDialog {
        private enum Request: UInt32 {
            case cleartextPassword = 3, sasl = 10, saslContinue = 11, saslFinal = 12
        }

        /// A web token has as much room in Flight's headers.
        private static let answerByteCountMax: Int = 16 << 10
        private static let mechanism: String = "SCRAM-SHA-256"

        let user: String
        let stream: FrameStream
        let authenticator: MarbleAuthenticator

        /// Requests the secret itself, which requires TLS.
        func requestSecret() async throws -> LoginProof {
            write(.cleartextPassword, "")
            var fields = try await answer()
            let secret = try fields.string()
            try fields.checkEnd()
            return try await authenticator.logIn(user, secret: secret)
        }

        func runScram() async throws -> LoginProof {
            write(.sasl, Self.mechanism + "\0\0")
            var fields = try await answer()
            guard try fields.string() == Self.mechanism, let first = try fields.value() else {
                throw WireError(
                    .protocolViolation, "expected the first message of \(Self.mechanism)")
            }
            let exchange = try authenticator.beginScram(user, clientFirst: String(buffer: first))
            write(.saslContinue, exchange.serverFirst)
            let (proof, serverFinal) = try exchange.finish(String(buffer: try await answer().rest))
            write(.saslFinal, serverFinal)
            return proof
        }

        private func write(_ request: Request, _ text: String) {
            stream.output.writeMessage("R") { body in
                body.writeInteger(request.rawValue)
                body.writeString(text)
            }
        }

        private func answer() async throws -> MessageFields {
            let frame = try await stream.next(byteCountMax: Self.answerByteCountMax)
            guard case .whole(UInt8(ascii: "p"), let body) = frame else {
                throw WireError(
                    .protocolViolation,
                    "expected a password message of at most \(Self.answerByteCountMax) bytes")
            }
            return MessageFields(body)
        }
    }
#endif
