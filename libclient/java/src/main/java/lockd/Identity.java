// SPDX-License-Identifier: Apache-2.0

package lockd;

import java.io.ByteArrayInputStream;
import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collection;
import java.util.List;
import java.util.regex.Pattern;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManagerFactory;

/** Reads the files for TLS and the credential, and checks the name of a replica. */
final class Identity {
  private static final char[] NO_PASSWORD = {};
  private static final int DNS_NAME = 2; // The type of such an alternative name.

  private Identity() {}

  static void check(Settings settings) {
    String certificate = settings.get("LOCKD_CERT");
    if (certificate.isEmpty() != settings.get("LOCKD_KEY").isEmpty()) {
      throw LockdException.invalid("set both LOCKD_CERT and LOCKD_KEY, or neither");
    }
    String own = certificate + settings.get("LOCKD_CREDENTIAL_FILE");
    if (tls(settings) == null && !(own + settings.get("LOCKD_TLS_NAME")).isEmpty()) {
      throw LockdException.invalid(
          "a certificate, credential or TLS name needs TLS; also set LOCKD_CA");
    }
    credential(settings);
  }

  /** Returns null if connections are plain. */
  static SSLContext tls(Settings settings) {
    if (settings.get("LOCKD_CA").isEmpty()) {
      return null;
    }
    try {
      KeyStore trusted = emptyStore();
      for (Certificate authority : certificates(settings, "LOCKD_CA")) {
        trusted.setCertificateEntry("ca" + trusted.size(), authority);
      }
      KeyStore own = emptyStore();
      if (!settings.get("LOCKD_CERT").isEmpty()) {
        Certificate[] chain = certificates(settings, "LOCKD_CERT");
        own.setKeyEntry("own", key(settings, chain[0]), NO_PASSWORD, chain);
      }
      TrustManagerFactory trust = TrustManagerFactory.getInstance("PKIX");
      trust.init(trusted);
      KeyManagerFactory keys = KeyManagerFactory.getInstance("SunX509");
      keys.init(own, NO_PASSWORD);
      SSLContext context = SSLContext.getInstance("TLS");
      context.init(keys.getKeyManagers(), trust.getTrustManagers(), null);
      return context;
    } catch (GeneralSecurityException | IOException | IllegalArgumentException e) {
      throw LockdException.invalid("LOCKD_CA, LOCKD_CERT or LOCKD_KEY is unusable: " + e);
    }
  }

  /** Makes the handshake, and checks that the replica's certificate has this name. */
  static Socket secure(SSLContext tls, Socket plain, String name) throws IOException {
    SSLSocket socket =
        (SSLSocket) tls.getSocketFactory().createSocket(plain, name, plain.getPort(), true);
    boolean isUsual = !name.contains("_"); // Java's own check refuses all other names.
    SSLParameters parameters = socket.getSSLParameters();
    parameters.setEndpointIdentificationAlgorithm(isUsual ? "HTTPS" : null);
    socket.setSSLParameters(parameters);
    socket.startHandshake();
    try {
      if (!isUsual) {
        checkName((X509Certificate) socket.getSession().getPeerCertificates()[0], name);
      }
    } catch (CertificateException e) {
      throw new SSLException(e.getMessage(), e);
    }
    return socket;
  }

  private static void checkName(X509Certificate certificate, String name)
      throws CertificateException {
    Collection<List<?>> names = certificate.getSubjectAlternativeNames();
    String wildcard = name.contains(".") ? "*" + name.substring(name.indexOf('.')) : name;
    if (names == null || names.stream().noneMatch(each -> each.get(0).equals(DNS_NAME)
        && each.get(1) instanceof String has
        && (has.equalsIgnoreCase(name) || has.equalsIgnoreCase(wildcard)))) {
      throw new CertificateException("the replica's certificate doesn't have the name " + name);
    }
  }

  /** Returns null if there is none. */
  static String credential(Settings settings) {
    String path = settings.get("LOCKD_CREDENTIAL_FILE");
    if (path.isEmpty()) {
      return null;
    }
    List<String> lines = read("LOCKD_CREDENTIAL_FILE", path).lines().map(String::strip)
        .filter(line -> !line.isEmpty() && !line.startsWith("#")).toList();
    if (lines.size() != 1 || !lines.get(0).matches("(?i)lockd_\\w{81}")) {
      throw LockdException.invalid("the file of LOCKD_CREDENTIAL_FILE must have exactly one "
          + "credential, as `lockctl credential create` prints it");
    }
    return lines.get(0);
  }

  /** Reads an ASCII file that may have been saved with a byte order mark, or as UTF-16. */
  static String read(String variable, String path) {
    try (InputStream file = new FileInputStream(path)) {
      String content = new String(file.readAllBytes(), StandardCharsets.ISO_8859_1);
      return content.replaceAll("[^\\t\\n\\r -~]", "");
    } catch (IOException e) {
      // The path is omitted, because by mistake it may be the secret itself.
      throw LockdException.invalid("can't read the file that " + variable
          + " or its option names:" + e.getMessage().replaceAll("(?s).*( \\(.*\\))", "$1"));
    }
  }

  private static KeyStore emptyStore() throws GeneralSecurityException, IOException {
    KeyStore store = KeyStore.getInstance("JKS"); // PKCS #12 would derive a key, which is slow.
    store.load(null, null);
    return store;
  }

  private static List<byte[]> blocks(Settings settings, String variable, String type) {
    return Pattern.compile("-----BEGIN " + type + "-----([^-]*)-----END")
        .matcher(read(variable, settings.get(variable))).results()
        .map(block -> Base64.getMimeDecoder().decode(block.group(1))).toList();
  }

  private static Certificate[] certificates(Settings settings, String variable)
      throws GeneralSecurityException {
    List<Certificate> found = new ArrayList<>();
    CertificateFactory factory = CertificateFactory.getInstance("X.509");
    for (byte[] block : blocks(settings, variable, "CERTIFICATE")) {
      found.add(factory.generateCertificate(new ByteArrayInputStream(block)));
    }
    if (found.isEmpty()) {
      throw LockdException.invalid("the file of " + variable + " has no certificate in PEM format");
    }
    return found.toArray(Certificate[]::new);
  }

  private static PrivateKey key(Settings settings, Certificate certificate)
      throws GeneralSecurityException {
    List<byte[]> found = blocks(settings, "LOCKD_KEY", "PRIVATE KEY");
    if (found.isEmpty()) {
      throw LockdException.invalid("the file of LOCKD_KEY has no unencrypted key in PKCS #8; "
          + "`openssl pkey -in FILE` converts other formats");
    }
    return KeyFactory.getInstance(certificate.getPublicKey().getAlgorithm())
        .generatePrivate(new PKCS8EncodedKeySpec(found.get(0)));
  }
}
