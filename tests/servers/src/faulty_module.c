// A PKCS#11 library that passes all calls on to SoftHSM, and adds the delays and faults of real devices. A test sets each of them by
// writing a number into a file in DIRECTORY. It needs no header, because every type of the standard is a word or a pointer.
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

typedef unsigned long word;
// These are the positions of the replaced functions in CK_FUNCTION_LIST, and the number of all functions.
enum { GET_TOKEN_INFO = 6, OPEN_SESSION = 12, LOGIN = 18, GET_ATTRIBUTE_VALUE = 24, FIND_OBJECTS = 27, SIGN_INIT = 42, FUNCTIONS = 68 };
enum { CKF_RW_SESSION = 2, CKR_GENERAL_ERROR = 5, CKR_FUNCTION_FAILED = 6 };
static struct function_list { unsigned char version[2]; void *functions[FUNCTIONS]; } *real, faulty;

#define REAL(position, like) ((__typeof__(&like))real->functions[position])

static word setting(const char *path) {
    word value = 0;
    FILE *file = fopen(path, "r");
    if (!file) return 0;
    if (fscanf(file, "%lu", &value) != 1) value = 0;
    fclose(file);
    return value;
}

// The fields of CK_TOKEN_INFO up to its flags.
struct token_info { char names[96]; word flags; };

static word get_token_info(word slot, struct token_info *info) {
    word error = REAL(GET_TOKEN_INFO, get_token_info)(slot, info);
    info->flags |= setting(DIRECTORY "/token-flags");
    return error;
}

static word login(word session, word user, void *pin, word length) {
    word error = setting(DIRECTORY "/login-error");
    return error ? error : REAL(LOGIN, login)(session, user, pin, length);
}

// Refuses every read-only session.
static word open_session(word slot, word flags, void *application, void *notify, word *session) {
    return flags & CKF_RW_SESSION ? REAL(OPEN_SESSION, open_session)(slot, flags, application, notify, session) : CKR_FUNCTION_FAILED;
}

// Returns at most two objects at a time.
static word find_objects(word session, word *objects, word room, word *count) {
    usleep(1000 * setting(DIRECTORY "/find-delay-ms"));
    return REAL(FIND_OBJECTS, find_objects)(session, objects, room < 2 ? room : 2, count);
}

static word get_attribute_value(word session, word object, void *attributes, word count) {
    usleep(1000 * setting(DIRECTORY "/read-delay-ms"));
    return REAL(GET_ATTRIBUTE_VALUE, get_attribute_value)(session, object, attributes, count);
}

static word sign_init(word session, void *mechanism, word key) {
    if (setting(DIRECTORY "/sign-hangs")) for (;;) pause();
    // The fault "broken-key" fails the next key that signs, and from then on only that key.
    static word broken_key;
    word key_error = setting(DIRECTORY "/broken-key");
    if (key_error && !broken_key) broken_key = key;
    word error = key_error && key == broken_key ? key_error : setting(DIRECTORY "/sign-error");
    return error ? error : REAL(SIGN_INIT, sign_init)(session, mechanism, key);
}

word C_GetFunctionList(struct function_list **list) {
    setenv("SOFTHSM2_CONF", DIRECTORY "/softhsm2.conf", 1);
    void *library = dlopen(LIBRARY, RTLD_NOW);
    if (!library || ((__typeof__(&C_GetFunctionList))dlsym(library, "C_GetFunctionList"))(&real)) return CKR_GENERAL_ERROR;
    faulty = *real;
    faulty.functions[GET_TOKEN_INFO] = get_token_info;
    faulty.functions[LOGIN] = login;
    faulty.functions[OPEN_SESSION] = open_session;
    faulty.functions[FIND_OBJECTS] = find_objects;
    faulty.functions[GET_ATTRIBUTE_VALUE] = get_attribute_value;
    faulty.functions[SIGN_INIT] = sign_init;
    *list = &faulty;
    return 0;
}
