// Reliable RDMA connections through libibverbs and librdmacm, which are loaded at run time.
//
// Unless stated otherwise, a function returns 0 or an errno value. The functions of a manager and the set-up and
// destruction of its endpoints must be serialized. The data path of a prepared endpoint may run on another thread.
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/socket.h>

/// The connection manager's event channel, and the devices in use.
typedef struct marble_rdma_manager marble_rdma_manager;
/// A listener or one end of a connection.
typedef struct marble_rdma_endpoint marble_rdma_endpoint;

/// Called on a device's thread when the armed endpoint with this token has a completion. The endpoint may have been
/// destroyed in the meantime. Tokens are never reused.
typedef void (*marble_rdma_notify)(void *context, uint64_t token);

/// Loads the libraries. Returns NULL, or the loader's message, which is valid until this thread's next call.
const char *marble_rdma_load(void);

// MARK: Managers

int marble_rdma_open(marble_rdma_notify notify, void *context, marble_rdma_manager **manager);
/// All endpoints must have been destroyed.
void marble_rdma_close(marble_rdma_manager *manager);
/// A descriptor that is readable while an event is pending.
int marble_rdma_event_descriptor(const marble_rdma_manager *manager);

typedef enum __attribute__((enum_extensibility(closed))) {
    marble_rdma_event_address_resolved,
    marble_rdma_event_route_resolved,
    /// A peer connects to a listener. `request` is a new endpoint, which the caller must destroy.
    marble_rdma_event_request,
    marble_rdma_event_established,
    /// The peer's process or kernel has rejected the connection.
    marble_rdma_event_rejected,
    /// The peer has no listener on the port.
    marble_rdma_event_no_listener,
    marble_rdma_event_disconnected,
    /// No device leads to the peer's address.
    marble_rdma_event_no_device,
    /// The peer can't be reached or doesn't respond.
    marble_rdma_event_unreachable,
    /// The endpoint's device was removed, or no longer has its address.
    marble_rdma_event_device_lost,
    /// Requires no action.
    marble_rdma_event_other,
} marble_rdma_event_kind;

enum { marble_rdma_private_data_max = 56 };

typedef struct {
    marble_rdma_event_kind kind;
    uint64_t token;
    marble_rdma_endpoint *request;
    /// The start of the data that the peer has attached, padded with zeros.
    uint8_t private_data[marble_rdma_private_data_max];
} marble_rdma_event;

/// Returns EAGAIN if no event is pending.
int marble_rdma_next_event(marble_rdma_manager *manager, marble_rdma_event *event);

// MARK: Connection set-up

/// Returns ENODEV if no RDMA device has the address.
int marble_rdma_listen(marble_rdma_manager *manager, const struct sockaddr *address, marble_rdma_endpoint **listener);
/// Registers and releases memory on the endpoint's device, to test the locked-memory limit.
int marble_rdma_try_register(marble_rdma_endpoint *endpoint, size_t byte_count);
int marble_rdma_resolve_address(
    marble_rdma_manager *manager, const struct sockaddr *peer, int timeout_ms, marble_rdma_endpoint **endpoint);
int marble_rdma_resolve_route(marble_rdma_endpoint *endpoint, int timeout_ms);
/// Creates the queue pair, registers the buffers for local access only, and posts all receive buffers.
int marble_rdma_prepare(
    marble_rdma_endpoint *endpoint, uint32_t send_count, uint32_t receive_count, uint32_t buffer_byte_count);
int marble_rdma_connect(marble_rdma_endpoint *endpoint, const void *private_data, uint8_t byte_count);
int marble_rdma_accept(marble_rdma_endpoint *endpoint, const void *private_data, uint8_t byte_count);
int marble_rdma_reject(marble_rdma_endpoint *endpoint, const void *private_data, uint8_t byte_count);
/// Disconnects, and releases the endpoint with its buffers.
void marble_rdma_destroy(marble_rdma_endpoint *endpoint);

uint64_t marble_rdma_token(const marble_rdma_endpoint *endpoint);
const char *marble_rdma_device_name(const marble_rdma_endpoint *endpoint);
const struct sockaddr_storage *marble_rdma_local_address(const marble_rdma_endpoint *endpoint);
const struct sockaddr_storage *marble_rdma_peer_address(const marble_rdma_endpoint *endpoint);

// MARK: Data path

typedef enum __attribute__((enum_extensibility(closed))) {
    marble_rdma_completion_sent,
    marble_rdma_completion_received,
    /// The request was discarded because the connection had ended.
    marble_rdma_completion_flushed,
    /// `failure` describes the error. The connection is unusable.
    marble_rdma_completion_failed,
} marble_rdma_completion_kind;

typedef struct {
    marble_rdma_completion_kind kind;
    uint32_t buffer;
    uint32_t byte_count;
    const char *failure;
} marble_rdma_completion;

void *marble_rdma_send_buffer(const marble_rdma_endpoint *endpoint, uint32_t buffer);
const void *marble_rdma_receive_buffer(const marble_rdma_endpoint *endpoint, uint32_t buffer);
/// With a `byte_count` of 0, sends a keepalive, which the peer's device acknowledges without using a receive buffer.
int marble_rdma_post_send(marble_rdma_endpoint *endpoint, uint32_t buffer, uint32_t byte_count);
int marble_rdma_post_receive(marble_rdma_endpoint *endpoint, uint32_t buffer);
/// Requests a notification of the next completion, then returns the pending completions, or -1 if the device has failed.
/// `completions` must have room for one completion per buffer.
int marble_rdma_arm_and_poll(marble_rdma_endpoint *endpoint, marble_rdma_completion *completions);
