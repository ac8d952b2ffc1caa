// The `holdfast` of the portable archive: a static program that replaces itself with the bundled dynamic loader.
// The kernel accepts only a fixed path for a program's loader, and a script would need the host's shell.
#define _GNU_SOURCE
#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/auxv.h>
#include <sys/stat.h>
#include <unistd.h>

enum { kExitUsage = 2, kMaxSettings = 5, kMaxLoaderArguments = 10 };

static const char* const kHostCaFiles[] = {
    "/etc/ssl/certs/ca-certificates.crt",  // Debian, Alpine, Arch, OpenWrt, Yocto
    "/etc/pki/tls/certs/ca-bundle.crt",    // Fedora, RHEL
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem",  // SUSE
    "/etc/ssl/cert.pem",
};

static _Noreturn void fail(const char* path, const char* cause, const char* advice) {
  fprintf(stderr, "holdfast: cannot start %s: %s; %s\n", path, cause, advice);
  exit(kExitUsage);
}

static void* allocate(size_t count, size_t size) {
  void* memory = calloc(count, size);
  if (memory == NULL) fail("the program", strerror(ENOMEM), "free some memory");
  return memory;
}

static char* join(const char* first, const char* second) {
  char* text = allocate(strlen(first) + strlen(second) + 1, 1);
  stpcpy(stpcpy(text, first), second);
  return text;
}

static bool is_set(const char* variable) {
  const char* value = getenv(variable);
  return value != NULL && *value != '\0';
}

static bool has_content(const char* path) {
  struct stat file;
  return stat(path, &file) == 0 && S_ISREG(file.st_mode) && file.st_size > 0;
}

static char* own_path(void) {
  char* path = realpath("/proc/self/exe", NULL);
  if (path == NULL) path = realpath((const char*)getauxval(AT_EXECFN), NULL);
  if (path == NULL) fail("the program", strerror(errno), "mount /proc, so that it can find its own directory");
  return path;
}

static const char* ca_file(const char* directory) {
  for (size_t i = 0; i < sizeof kHostCaFiles / sizeof *kHostCaFiles; ++i)
    if (has_content(kHostCaFiles[i])) return kHostCaFiles[i];
  return join(directory, "/share/ca-certificates.crt");
}

// glibc would silently use UTC for a zone that it cannot find.
static bool host_lacks_zone(void) {
  const char* zone = getenv("TZ");
  if (zone == NULL || is_set("TZDIR")) return false;
  return !has_content(join("/usr/share/zoneinfo/", *zone == ':' ? zone + 1 : zone));
}

// The settings go in front, where getenv finds them first. What follows HOLDFAST_LAUNCHER is the unchanged environment,
// which appliance/cli/demo/child_process.cc gives to child processes.
static char** environment(const char* launcher, const char* directory) {
  size_t count = 0;
  while (environ[count] != NULL) ++count;
  char** all = allocate(kMaxSettings + count + 1, sizeof *all);
  char** next = all;
  *next++ = "OPENSSL_CONF=/dev/null";  // the host's file is for another OpenSSL, and may require its providers
  *next++ = join("GCONV_PATH=", join(directory, "/lib"));
  if (!is_set("SSL_CERT_FILE")) *next++ = join("SSL_CERT_FILE=", ca_file(directory));
  if (host_lacks_zone()) *next++ = join("TZDIR=", join(directory, "/share/zoneinfo"));
  *next++ = join("HOLDFAST_LAUNCHER=", launcher);
  memcpy(next, environ, count * sizeof *all);
  return all;
}

int main(int argc, char** argv) {
  char* launcher = own_path();
  char* directory = join(launcher, "");
  *strrchr(directory, '/') = '\0';
  if (strpbrk(directory, ":;$") != NULL)
    fail(launcher, "the loader cannot use a path that contains ':', ';' or '$'", "rename or move the directory");

  char** arguments = allocate(kMaxLoaderArguments + (size_t)argc + 1, sizeof *arguments);
  char** next = arguments;
  // The loader's file is named holdfast, because ps, pidof and syslog show that name.
  *next++ = join(directory, "/lib/holdfast");
  *next++ = "--inhibit-cache";
  *next++ = "--library-path";
  *next++ = join(directory, "/lib");
  *next++ = "--audit";
  *next++ = join(directory, "/lib/library_filter.so");
  *next++ = "--argv0";
  *next++ = argc > 0 ? argv[0] : launcher;
  *next++ = join(directory, "/lib/holdfast.bin");
  for (int i = 1; i < argc; ++i) *next++ = argv[i];
  execve(arguments[0], arguments, environment(launcher, directory));
  fail(arguments[0], strerror(errno),
       "keep the unpacked directory together, and link to holdfast instead of copying it");
}
