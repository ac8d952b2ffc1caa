# What a Debian package of holdfast holds, beside the program. packaging/build_deb.sh builds one; `cmake --install` alone installs only
# the man pages, because /etc and /usr/lib/systemd are the package manager's.
find_program(GZIP gzip REQUIRED)

# Manual pages and the changelog lie compressed on a Debian machine; -n keeps names and times out, so that equal input is equal output.
# Further arguments go to install().
function(install_compressed from to)
  get_filename_component(name ${from} NAME)
  add_custom_command(OUTPUT ${name}.gz COMMAND ${GZIP} -9nc ${from} > ${name}.gz DEPENDS ${from} VERBATIM)
  set_property(GLOBAL APPEND PROPERTY holdfast_compressed ${CMAKE_CURRENT_BINARY_DIR}/${name}.gz)
  install(FILES ${CMAKE_CURRENT_BINARY_DIR}/${name}.gz DESTINATION ${to} ${ARGN})
endfunction()

install_compressed(${CMAKE_CURRENT_SOURCE_DIR}/debian/changelog share/doc/holdfast COMPONENT debian EXCLUDE_FROM_ALL)
find_program(LOWDOWN lowdown)
if(LOWDOWN)
  set(manuals holdfast.1 holdfast.toml.5 holdfast-json.5)
  list(TRANSFORM manuals PREPEND ${CMAKE_CURRENT_BINARY_DIR}/man/)
  set(reference alerts.md commands.md json.md keys.md)
  list(TRANSFORM reference PREPEND ${CMAKE_SOURCE_DIR}/docs/reference/)
  add_custom_command(OUTPUT ${manuals} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/man/build.sh ${CMAKE_CURRENT_BINARY_DIR}/man
                     DEPENDS ${reference} debian/changelog man/build.sh man/before_lowdown.awk man/after_lowdown.sed VERBATIM)
  foreach(manual ${manuals})
    string(REGEX MATCH "[1-8]$" section ${manual})
    install_compressed(${manual} share/man/man${section})
  endforeach()
else()
  message(NOTICE "holdfast: the man pages are left out, because lowdown is missing. To get them, install it and run CMake again.")
  install(CODE [[message(FATAL_ERROR "cannot pack without the man pages: install lowdown, run CMake again, and build")]]
          COMPONENT debian EXCLUDE_FROM_ALL)
endif()
get_property(compressed GLOBAL PROPERTY holdfast_compressed)
add_custom_target(package_documents ALL DEPENDS ${compressed})

# postinst copies holdfast.toml into /etc/holdfast. The package has no file in /etc, so dpkg has no question to ask.
install(DIRECTORY DESTINATION /etc/holdfast COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES debian/holdfast.toml reference.toml DESTINATION share/holdfast COMPONENT debian EXCLUDE_FROM_ALL)
install(PROGRAMS debian/checked_restart.sh DESTINATION libexec/holdfast RENAME checked-restart COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES ${CMAKE_SOURCE_DIR}/systemd/holdfast.service DESTINATION lib/systemd/system COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES ${CMAKE_SOURCE_DIR}/systemd/holdfast-gateway.service DESTINATION lib/systemd/system COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES ${CMAKE_SOURCE_DIR}/systemd/holdfast-first-boot.service DESTINATION lib/systemd/system COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES ${CMAKE_SOURCE_DIR}/systemd/holdfast-carry@.service ${CMAKE_SOURCE_DIR}/systemd/holdfast-serial@.service
        DESTINATION lib/systemd/system COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES ${CMAKE_SOURCE_DIR}/systemd/holdfast-sync.service ${CMAKE_SOURCE_DIR}/systemd/holdfast-sync.timer
        DESTINATION lib/systemd/system COMPONENT debian EXCLUDE_FROM_ALL)
# Not in udev's own directory: the rule is opt-in.
install(FILES ${CMAKE_SOURCE_DIR}/systemd/90-holdfast-carry.rules DESTINATION share/holdfast COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES debian/sysusers.conf DESTINATION lib/sysusers.d RENAME holdfast.conf COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES completion/holdfast.bash DESTINATION share/bash-completion/completions RENAME holdfast COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES completion/_holdfast DESTINATION share/zsh/vendor-completions COMPONENT debian EXCLUDE_FROM_ALL)
install(FILES debian/copyright DESTINATION share/doc/holdfast COMPONENT debian EXCLUDE_FROM_ALL)
# The manual keeps its relative paths, so that its links work.
file(GLOB pages CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR} ${CMAKE_SOURCE_DIR}/*.md ${CMAKE_SOURCE_DIR}/*/*.md)
set(patterns docs/*.md docs/images/* packaging/examples/* appliance/*.md forwarder/*.md spool/*.md packaging/*.md)
list(TRANSFORM patterns PREPEND ${CMAKE_SOURCE_DIR}/)
file(GLOB_RECURSE more_pages CONFIGURE_DEPENDS RELATIVE ${CMAKE_SOURCE_DIR} ${patterns})
list(APPEND pages ${more_pages} packaging/prometheus/holdfast.rules.yml packaging/prometheus/holdfast-gateway.rules.yml
     tests/fixtures/README.md tests/interop/TESTED.md)
list(REMOVE_DUPLICATES pages)
foreach(page ${pages})
  get_filename_component(folder ${page} DIRECTORY)
  install(FILES ${CMAKE_SOURCE_DIR}/${page} DESTINATION share/doc/holdfast/${folder} COMPONENT debian EXCLUDE_FROM_ALL)
endforeach()

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME holdfast)
set(CPACK_PACKAGE_CONTACT "holdfast maintainers <maintainers@holdfast.invalid>")
set(CPACK_PACKAGE_DIRECTORY ${CMAKE_BINARY_DIR}/package)
# The program, and the component above.
set(CPACK_INSTALL_CMAKE_PROJECTS "${CMAKE_BINARY_DIR};holdfast;Unspecified;/;${CMAKE_BINARY_DIR};holdfast;debian;/")
# The configuration's directory is in /etc and all else in /usr; only a staged install keeps both where they belong.
set(CPACK_SET_DESTDIR ON)
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SECTION net)
set(CPACK_DEBIAN_PACKAGE_PRIORITY optional)
set(CPACK_PACKAGE_DESCRIPTION_SUMMARY "edge store-and-forward appliance for HTTP and NATS JetStream")
set(CPACK_DEBIAN_PACKAGE_DESCRIPTION "\
holdfast accepts messages over HTTP or MQTT, as files or from NATS JetStream,
stores each one encrypted on the local disk before acknowledging it, and
forwards them to upstream targets whenever the uplink is available.
.
An acknowledged message survives a power cut, reaches every required target at
least once under one stable key, and is never dropped silently.")
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
# apt installs the first alternative only if none is installed. So a container gets no systemd, and a host keeps its own.
set(CPACK_DEBIAN_PACKAGE_DEPENDS "systemd-standalone-sysusers | systemd | systemd-sysusers, tzdata")
# Of public upstreams: without them no certificate is believed, where a target names no `tls_ca`.
set(CPACK_DEBIAN_PACKAGE_RECOMMENDS ca-certificates)
# unixODBC is loaded only by an odbc target.
set(CPACK_DEBIAN_PACKAGE_SUGGESTS "nats-server, libodbc2, odbc-postgresql, odbc-mariadb")
set(control_files postinst prerm postrm)
list(TRANSFORM control_files PREPEND ${CMAKE_CURRENT_SOURCE_DIR}/debian/)
set(CPACK_DEBIAN_PACKAGE_CONTROL_EXTRA ${control_files})
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
if(HOLDFAST_ARCH)
  set(CPACK_DEBIAN_PACKAGE_ARCHITECTURE ${HOLDFAST_ARCH})
  configure_file(cross_depends.cmake.in cross_depends.cmake @ONLY)
  set(CPACK_PROJECT_CONFIG_FILE ${CMAKE_CURRENT_BINARY_DIR}/cross_depends.cmake)
endif()
include(CPack)
