#include "marble_rdma.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "abi.h"

// MARK: Libraries

#define STRUCTURE(name) struct abi_##name
#define ENUMERATION(name) unsigned
#define DECLARE(result, name, ...) static result (*name)(__VA_ARGS__);
ABI_VERBS_FUNCTIONS(DECLARE, STRUCTURE, ENUMERATION)
ABI_CM_FUNCTIONS(DECLARE, STRUCTURE, ENUMERATION)

static const char *load_functions(void) {
    // The libraries are never unloaded: they keep devices open for the life of the process.
    void *library;
#define LOAD(result, name, ...) \
    if (!(name = (result(*)(__VA_ARGS__))dlsym(library, #name))) return dlerror();
    if (!(library = dlopen("libibverbs.so.1", RTLD_NOW))) return dlerror();
    ABI_VERBS_FUNCTIONS(LOAD, STRUCTURE, ENUMERATION)
    if (!(library = dlopen("librdmacm.so.1", RTLD_NOW))) return dlerror();
    ABI_CM_FUNCTIONS(LOAD, STRUCTURE, ENUMERATION)
    return NULL;
}

const char *marble_rdma_load(void) {
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    static bool is_loaded;
    pthread_mutex_lock(&mutex);
    const char *failure = is_loaded ? NULL : load_functions();
    is_loaded = !failure;
    pthread_mutex_unlock(&mutex);
    return failure;
}

/// The cause of a call's failure. Some drivers fail without setting errno.
static int last_error(void) { return errno ? errno : EIO; }

static int result_of(int status) { return status == 0 ? 0 : last_error(); }

static int set_nonblocking(int descriptor) {
    int flags = fcntl(descriptor, F_GETFL);
    return flags < 0 ? errno : result_of(fcntl(descriptor, F_SETFL, flags | O_NONBLOCK));
}

// MARK: Devices

/// What the endpoints on one device share. It lasts only as long as one of them: librdmacm closes the context of a removed
/// device when its last ID is destroyed.
struct device {
    struct device *next;
    marble_rdma_manager *manager;
    struct abi_ibv_context *context;
    struct abi_ibv_pd *domain;
    struct abi_ibv_comp_channel *completions;
    size_t endpoint_count;
    pthread_t thread;
    /// A pipe. A byte in it stops the thread.
    int stop[2];
};

struct marble_rdma_manager {
    struct abi_rdma_event_channel *events;
    struct device *devices;
    marble_rdma_notify notify;
    void *context;
    uint64_t last_token;
};

static void *wait_for_completions(void *argument) {
    struct device *device = argument;
    marble_rdma_manager *manager = device->manager;
    struct pollfd descriptors[] = {{device->completions->fd, POLLIN, 0}, {device->stop[0], POLLIN, 0}};
    for (;;) {
        if (poll(descriptors, 2, -1) < 0) continue;
        if (descriptors[1].revents) return NULL;
        struct abi_ibv_cq *queue;
        void *token;
        if (ibv_get_cq_event(device->completions, &queue, &token) == 0) {
            // ibv_destroy_cq waits for this acknowledgement, so the queue is still valid.
            ibv_ack_cq_events(queue, 1);
            manager->notify(manager->context, (uintptr_t)token);
        } else if (errno != EAGAIN && errno != EINTR) {
            // The device was removed. The connection manager reports that for each endpoint.
            descriptors[0].fd = -1;
        }
    }
}

static int start_thread(struct device *device) {
    sigset_t all, previous;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &previous);
    int error = pthread_create(&device->thread, NULL, wait_for_completions, device);
    pthread_sigmask(SIG_SETMASK, &previous, NULL);
    return error;
}

static void free_device(struct device *device) {
    close(device->stop[0]);
    close(device->stop[1]);
    if (device->completions) ibv_destroy_comp_channel(device->completions);
    if (device->domain) ibv_dealloc_pd(device->domain);
    free(device);
}

/// Sets `retained` only on success.
static int retain_device(marble_rdma_manager *manager, struct abi_ibv_context *context, struct device **retained) {
    if (!context) return ENODEV;
    for (struct device *known = manager->devices; known; known = known->next) {
        if (known->context != context) continue;
        known->endpoint_count++;
        *retained = known;
        return 0;
    }
    struct device *device = malloc(sizeof *device);
    if (!device) return ENOMEM;
    *device = (struct device){.next = manager->devices, .manager = manager, .context = context, .endpoint_count = 1};
    int error = result_of(pipe(device->stop));
    if (error) {
        free(device);
        return error;
    }
    fcntl(device->stop[0], F_SETFD, FD_CLOEXEC);
    fcntl(device->stop[1], F_SETFD, FD_CLOEXEC);
    if (!(device->domain = ibv_alloc_pd(context))) error = last_error();
    if (!error && !(device->completions = ibv_create_comp_channel(context))) error = last_error();
    if (!error) error = set_nonblocking(device->completions->fd);
    if (!error) error = start_thread(device);
    if (error) {
        free_device(device);
        return error;
    }
    *retained = manager->devices = device;
    return 0;
}

static void release_device(struct device *device) {
    if (--device->endpoint_count > 0) return;
    struct device **link = &device->manager->devices;
    while (*link != device) link = &(*link)->next;
    *link = device->next;
    while (write(device->stop[1], "", 1) < 0 && errno == EINTR) {}
    pthread_join(device->thread, NULL);
    free_device(device);
}

// MARK: Managers

int marble_rdma_open(marble_rdma_notify notify, void *context, marble_rdma_manager **opened) {
    marble_rdma_manager *manager = malloc(sizeof *manager);
    if (!manager) return ENOMEM;
    *manager = (marble_rdma_manager){.notify = notify, .context = context};
    manager->events = rdma_create_event_channel();
    int error = manager->events ? set_nonblocking(manager->events->fd) : last_error();
    if (error) {
        marble_rdma_close(manager);
        return error;
    }
    *opened = manager;
    return 0;
}

void marble_rdma_close(marble_rdma_manager *manager) {
    if (manager->events) rdma_destroy_event_channel(manager->events);
    free(manager);
}

int marble_rdma_event_descriptor(const marble_rdma_manager *manager) { return manager->events->fd; }

// MARK: Endpoints

/// Memory that is registered with a device.
struct region {
    uint8_t *bytes;
    size_t byte_count;
    struct abi_ibv_mr *registration;
};

struct marble_rdma_endpoint {
    marble_rdma_manager *manager;
    uint64_t token;
    struct abi_rdma_cm_id *id;
    /// NULL until the endpoint registers memory.
    struct device *device;
    struct abi_ibv_cq *queue;
    /// The send buffers, followed by the receive buffers. A work request's ID is its buffer's index in this order.
    struct region buffers;
    uint32_t send_count;
    uint32_t receive_count;
    uint32_t buffer_byte_count;
};

static int register_region(marble_rdma_endpoint *endpoint, size_t byte_count, struct region *region) {
    int error = endpoint->device ? 0 : retain_device(endpoint->manager, endpoint->id->verbs, &endpoint->device);
    if (error) return error;
    void *bytes = mmap(NULL, byte_count, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANON, -1, 0);
    if (bytes == MAP_FAILED) return errno;
    *region = (struct region){.bytes = bytes, .byte_count = byte_count};
#ifdef MADV_DONTFORK
    // On older kernels, copy-on-write after a fork would separate the process from the pages that the device uses.
    if (madvise(bytes, byte_count, MADV_DONTFORK) != 0) return errno;
#endif
    region->registration = ibv_reg_mr(endpoint->device->domain, bytes, byte_count, abi_IBV_ACCESS_LOCAL_WRITE);
    return region->registration ? 0 : last_error();
}

static void release_region(struct region *region) {
    if (region->registration) ibv_dereg_mr(region->registration);
    if (region->bytes) munmap(region->bytes, region->byte_count);
}

/// Wraps an ID in an endpoint. Destroys the ID on failure.
static int adopt(marble_rdma_manager *manager, struct abi_rdma_cm_id *id, marble_rdma_endpoint **endpoint) {
    if (!(*endpoint = malloc(sizeof **endpoint))) {
        rdma_destroy_id(id);
        return ENOMEM;
    }
    **endpoint = (marble_rdma_endpoint){.manager = manager, .token = ++manager->last_token, .id = id};
    id->context = *endpoint;
    return 0;
}

static int create_endpoint(marble_rdma_manager *manager, marble_rdma_endpoint **endpoint) {
    struct abi_rdma_cm_id *id;
    if (rdma_create_id(manager->events, &id, NULL, abi_RDMA_PS_TCP) != 0) return last_error();
    return adopt(manager, id, endpoint);
}

void marble_rdma_destroy(marble_rdma_endpoint *endpoint) {
    if (endpoint->id->qp) {
        rdma_disconnect(endpoint->id);
        rdma_destroy_qp(endpoint->id);
    }
    if (endpoint->queue) ibv_destroy_cq(endpoint->queue);
    release_region(&endpoint->buffers);
    if (endpoint->device) release_device(endpoint->device);
    rdma_destroy_id(endpoint->id);
    free(endpoint);
}

uint64_t marble_rdma_token(const marble_rdma_endpoint *endpoint) { return endpoint->token; }

const char *marble_rdma_device_name(const marble_rdma_endpoint *endpoint) {
    return ibv_get_device_name(endpoint->id->verbs->device);
}

const struct sockaddr_storage *marble_rdma_local_address(const marble_rdma_endpoint *endpoint) {
    return &endpoint->id->route.addr.src_storage;
}

const struct sockaddr_storage *marble_rdma_peer_address(const marble_rdma_endpoint *endpoint) {
    return &endpoint->id->route.addr.dst_storage;
}

// MARK: Connection set-up

static marble_rdma_event_kind kind_of(const struct abi_rdma_cm_event *event) {
    // The reason in InfiniBand's and RoCE's REJ message if nothing listens on the port. iWARP reports an errno value.
    enum { invalid_service_id = 8 };
    switch (event->event) {
    case abi_RDMA_CM_EVENT_ADDR_RESOLVED: return marble_rdma_event_address_resolved;
    case abi_RDMA_CM_EVENT_ROUTE_RESOLVED: return marble_rdma_event_route_resolved;
    case abi_RDMA_CM_EVENT_CONNECT_REQUEST: return marble_rdma_event_request;
    case abi_RDMA_CM_EVENT_ESTABLISHED: return marble_rdma_event_established;
    case abi_RDMA_CM_EVENT_REJECTED:
        return event->status == invalid_service_id || event->status == -ECONNREFUSED ? marble_rdma_event_no_listener
                                                                                     : marble_rdma_event_rejected;
    case abi_RDMA_CM_EVENT_DISCONNECTED: return marble_rdma_event_disconnected;
    case abi_RDMA_CM_EVENT_ADDR_ERROR:
        return event->status == -ENODEV ? marble_rdma_event_no_device : marble_rdma_event_unreachable;
    case abi_RDMA_CM_EVENT_ROUTE_ERROR:
    case abi_RDMA_CM_EVENT_CONNECT_ERROR:
    case abi_RDMA_CM_EVENT_UNREACHABLE: return marble_rdma_event_unreachable;
    case abi_RDMA_CM_EVENT_DEVICE_REMOVAL:
    case abi_RDMA_CM_EVENT_ADDR_CHANGE: return marble_rdma_event_device_lost;
    default: return marble_rdma_event_other;
    }
}

int marble_rdma_next_event(marble_rdma_manager *manager, marble_rdma_event *result) {
    struct abi_rdma_cm_event *event;
    if (rdma_get_cm_event(manager->events, &event) != 0) return last_error();
    *result = (marble_rdma_event){.kind = kind_of(event)};
    bool is_request = result->kind == marble_rdma_event_request;
    struct abi_rdma_cm_id *id = event->id;
    result->token = marble_rdma_token((is_request ? event->listen_id : id)->context);
    const struct abi_rdma_conn_param *peer = &event->param.conn;
    if (peer->private_data) {
        size_t room = sizeof result->private_data;
        memcpy(result->private_data, peer->private_data, peer->private_data_len < room ? peer->private_data_len : room);
    }
    rdma_ack_cm_event(event);
    return is_request ? adopt(manager, id, &result->request) : 0;
}

int marble_rdma_listen(marble_rdma_manager *manager, const struct sockaddr *address, marble_rdma_endpoint **listener) {
    enum { backlog = 128 };
    int error = create_endpoint(manager, listener);
    if (error) return error;
    struct abi_rdma_cm_id *id = (*listener)->id;
    error = result_of(rdma_bind_addr(id, (struct sockaddr *)address));
    // Binding to a loopback or wildcard address succeeds without a device.
    if (!error && !id->verbs) error = ENODEV;
    if (!error) error = result_of(rdma_listen(id, backlog));
    if (error) marble_rdma_destroy(*listener);
    return error;
}

int marble_rdma_try_register(marble_rdma_endpoint *endpoint, size_t byte_count) {
    struct region region = {0};
    int error = register_region(endpoint, byte_count, &region);
    release_region(&region);
    return error;
}

int marble_rdma_resolve_address(
    marble_rdma_manager *manager, const struct sockaddr *peer, int timeout_ms, marble_rdma_endpoint **endpoint) {
    int error = create_endpoint(manager, endpoint);
    if (error) return error;
    error = result_of(rdma_resolve_addr((*endpoint)->id, NULL, (struct sockaddr *)peer, timeout_ms));
    if (error) marble_rdma_destroy(*endpoint);
    return error;
}

int marble_rdma_resolve_route(marble_rdma_endpoint *endpoint, int timeout_ms) {
    return result_of(rdma_resolve_route(endpoint->id, timeout_ms));
}

int marble_rdma_prepare(
    marble_rdma_endpoint *endpoint, uint32_t send_count, uint32_t receive_count, uint32_t buffer_byte_count) {
    struct abi_rdma_cm_id *id = endpoint->id;
    uint32_t count = send_count + receive_count;
    endpoint->send_count = send_count;
    endpoint->receive_count = receive_count;
    endpoint->buffer_byte_count = buffer_byte_count;

    int error = register_region(endpoint, (size_t)count * buffer_byte_count, &endpoint->buffers);
    if (error) return error;
    struct device *device = endpoint->device;
    endpoint->queue = ibv_create_cq(id->verbs, (int)count, (void *)(uintptr_t)endpoint->token, device->completions, 0);
    if (!endpoint->queue) return last_error();

    // 4.096 µs × 2¹⁷ = 0.5 s for each of 7 transmissions. Kernels before 5.1 refuse the option and use their default.
    uint8_t ack_timeout = 17;
    rdma_set_option(id, abi_RDMA_OPTION_ID, abi_RDMA_OPTION_ID_ACK_TIMEOUT, &ack_timeout, sizeof ack_timeout);
    struct abi_ibv_qp_init_attr attributes = {
        .send_cq = endpoint->queue,
        .recv_cq = endpoint->queue,
        .cap = {.max_send_wr = send_count, .max_recv_wr = receive_count, .max_send_sge = 1, .max_recv_sge = 1},
        .qp_type = abi_IBV_QPT_RC,
        .sq_sig_all = 1,
    };
    error = result_of(rdma_create_qp(id, device->domain, &attributes));
    for (uint32_t buffer = 0; !error && buffer < receive_count; buffer++) {
        error = marble_rdma_post_receive(endpoint, buffer);
    }
    return error;
}

static struct abi_rdma_conn_param parameters(const void *private_data, uint8_t byte_count) {
    // The value 7 means "forever": for `rnr_retry_count` on all devices, and for `retry_count` on Soft-RoCE.
    return (struct abi_rdma_conn_param){
        .private_data = private_data, .private_data_len = byte_count, .retry_count = 6, .rnr_retry_count = 6};
}

int marble_rdma_connect(marble_rdma_endpoint *endpoint, const void *private_data, uint8_t byte_count) {
    struct abi_rdma_conn_param own = parameters(private_data, byte_count);
    return result_of(rdma_connect(endpoint->id, &own));
}

int marble_rdma_accept(marble_rdma_endpoint *endpoint, const void *private_data, uint8_t byte_count) {
    struct abi_rdma_conn_param own = parameters(private_data, byte_count);
    return result_of(rdma_accept(endpoint->id, &own));
}

int marble_rdma_reject(marble_rdma_endpoint *endpoint, const void *private_data, uint8_t byte_count) {
    return result_of(rdma_reject(endpoint->id, private_data, byte_count));
}

// MARK: Data path

static uint8_t *buffer_at(const marble_rdma_endpoint *endpoint, uint32_t index) {
    return endpoint->buffers.bytes + (size_t)index * endpoint->buffer_byte_count;
}

static struct abi_ibv_sge segment(const marble_rdma_endpoint *endpoint, uint32_t index, uint32_t byte_count) {
    return (struct abi_ibv_sge){(uintptr_t)buffer_at(endpoint, index), byte_count, endpoint->buffers.registration->lkey};
}

void *marble_rdma_send_buffer(const marble_rdma_endpoint *endpoint, uint32_t buffer) {
    return buffer_at(endpoint, buffer);
}

const void *marble_rdma_receive_buffer(const marble_rdma_endpoint *endpoint, uint32_t buffer) {
    return buffer_at(endpoint, endpoint->send_count + buffer);
}

// Some drivers return a negative errno value from the following two operations.

int marble_rdma_post_send(marble_rdma_endpoint *endpoint, uint32_t buffer, uint32_t byte_count) {
    struct abi_ibv_sge bytes = segment(endpoint, buffer, byte_count);
    struct abi_ibv_send_wr request = {.wr_id = buffer, .sg_list = &bytes, .num_sge = 1, .opcode = abi_IBV_WR_SEND};
    // A write of no bytes requires neither an address nor a memory key.
    if (byte_count == 0) request = (struct abi_ibv_send_wr){.wr_id = buffer, .opcode = abi_IBV_WR_RDMA_WRITE};
    struct abi_ibv_send_wr *refused;
    return abs(endpoint->id->verbs->ops.post_send(endpoint->id->qp, &request, &refused));
}

int marble_rdma_post_receive(marble_rdma_endpoint *endpoint, uint32_t buffer) {
    uint32_t index = endpoint->send_count + buffer;
    struct abi_ibv_sge bytes = segment(endpoint, index, endpoint->buffer_byte_count);
    struct abi_ibv_recv_wr request = {.wr_id = index, .sg_list = &bytes, .num_sge = 1};
    struct abi_ibv_recv_wr *refused;
    return abs(endpoint->id->verbs->ops.post_recv(endpoint->id->qp, &request, &refused));
}

static marble_rdma_completion translate(const marble_rdma_endpoint *endpoint, const struct abi_ibv_wc *work) {
    uint32_t index = (uint32_t)work->wr_id;
    if (work->status == abi_IBV_WC_WR_FLUSH_ERR) return (marble_rdma_completion){.kind = marble_rdma_completion_flushed};
    if (work->status != abi_IBV_WC_SUCCESS) {
        return (marble_rdma_completion){.kind = marble_rdma_completion_failed, .failure = ibv_wc_status_str(work->status)};
    }
    if (index < endpoint->send_count) return (marble_rdma_completion){.kind = marble_rdma_completion_sent, .buffer = index};
    return (marble_rdma_completion){
        .kind = marble_rdma_completion_received, .buffer = index - endpoint->send_count, .byte_count = work->byte_len};
}

int marble_rdma_arm_and_poll(marble_rdma_endpoint *endpoint, marble_rdma_completion *completions) {
    enum { batch_max = 16 };
    const struct abi_ibv_context_ops *driver = &endpoint->id->verbs->ops;
    // Arming comes first: a completion is then either returned below or notified.
    if (driver->req_notify_cq(endpoint->queue, 0) != 0) return -1;
    int count = 0;
    for (int room = (int)(endpoint->send_count + endpoint->receive_count); room > 0;) {
        struct abi_ibv_wc batch[batch_max];
        int polled = driver->poll_cq(endpoint->queue, room < batch_max ? room : batch_max, batch);
        if (polled < 0) return -1;
        if (polled == 0) break;
        for (int index = 0; index < polled; index++) completions[count++] = translate(endpoint, &batch[index]);
        room -= polled;
    }
    return count;
}
