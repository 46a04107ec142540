package recorder;

import com.fasterxml.jackson.annotation.*;
import com.fasterxml.jackson.databind.ObjectMapper;
import jakarta.servlet.Filter;
import jakarta.servlet.http.*;
import java.util.*;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.context.annotation.Bean;
import org.springframework.data.redis.serializer.*;
import org.springframework.security.authentication.*;
import org.springframework.security.config.Customizer;
import org.springframework.security.config.annotation.web.builders.HttpSecurity;
import org.springframework.security.core.*;
import org.springframework.security.core.authority.AuthorityUtils;
import org.springframework.security.core.context.*;
import org.springframework.security.core.userdetails.*;
import org.springframework.security.crypto.password.*;
import org.springframework.security.jackson2.SecurityJackson2Modules;
import org.springframework.security.ldap.userdetails.LdapUserDetailsImpl;
import org.springframework.security.oauth2.client.registration.*;
import org.springframework.security.oauth2.core.*;
import org.springframework.security.oauth2.jwt.Jwt;
import org.springframework.security.oauth2.server.resource.authentication.*;
import org.springframework.security.saml2.provider.service.authentication.*;
import org.springframework.security.web.SecurityFilterChain;
import org.springframework.security.web.access.intercept.AuthorizationFilter;
import org.springframework.security.web.authentication.logout.SecurityContextLogoutHandler;
import org.springframework.security.web.authentication.preauth.*;
import org.springframework.security.web.authentication.switchuser.*;
import org.springframework.security.web.context.HttpSessionSecurityContextRepository;
import org.springframework.session.*;
import org.springframework.session.security.SpringSessionBackedSessionRegistry;
import org.springframework.web.bind.annotation.*;

/** A Spring Security service with many ways to log in. Every user exists, with the password "pw". */
@SpringBootApplication
@RestController
@SuppressWarnings({"deprecation", "rawtypes", "serial", "unchecked"})
public class Service {
  static final List<GrantedAuthority> USER = AuthorityUtils.createAuthorityList("ROLE_USER");
  final HttpSessionSecurityContextRepository contexts = new HttpSessionSecurityContextRepository();
  final ObjectProvider<SessionRepository> sessions;

  Service(ObjectProvider<SessionRepository> sessions) { this.sessions = sessions; }

  /** Logs in by address. Its field "username" is a display name. */
  @JsonTypeInfo(use = JsonTypeInfo.Id.CLASS)
  @JsonAutoDetect(getterVisibility = JsonAutoDetect.Visibility.NONE, isGetterVisibility = JsonAutoDetect.Visibility.NONE)
  public static class Member implements UserDetails {
    public String email;
    public String username = "ada";
    public String getUsername() { return email; }
    public String getPassword() { return "pw"; }
    public Collection<GrantedAuthority> getAuthorities() { return USER; }
  }

  /** Inherits the field "username" and does not return it. */
  public static class TenantUser extends User {
    TenantUser(String name) { super(name, "pw", USER); }
    public String getUsername() { return "north/" + super.getUsername(); }
  }

  /** Stores authenticated = true, whether or not the login is complete. */
  @JsonTypeInfo(use = JsonTypeInfo.Id.CLASS)
  @JsonIgnoreProperties(value = {"authorities", "name", "credentials"})
  public static class SmsToken extends AbstractAuthenticationToken {
    public String principal = "ada";
    public SmsToken() { super(USER); setAuthenticated(true); }
    public Object getPrincipal() { return principal; }
    public Object getCredentials() { return null; }
  }

  public static class PendingToken extends SmsToken {
    public boolean isAuthenticated() { return false; }
  }

  /** Spring saves a session after the response is sent. The recorder waits for this lock. */
  @Bean FilterRegistrationBean<Filter> lock() {
    var filter = new FilterRegistrationBean<Filter>((in, out, next) -> { synchronized (Service.class) { next.doFilter(in, out); } });
    filter.setOrder(Integer.MIN_VALUE);
    return filter;
  }

  @Bean PasswordEncoder passwords() { return NoOpPasswordEncoder.getInstance(); }

  @Bean UserDetailsService users() {
    return name -> {
      if (name.startsWith("north/")) return new TenantUser(name.substring(6));
      if (!name.endsWith("@example.test")) return new User(name, "pw", USER);
      var member = new Member();
      member.email = name;
      return member;
    };
  }

  @Bean @ConditionalOnProperty("json")
  RedisSerializer<Object> springSessionDefaultRedisSerializer() {
    var modules = SecurityJackson2Modules.getModules(getClass().getClassLoader());
    return new GenericJackson2JsonRedisSerializer(new ObjectMapper().registerModules(modules).addMixIn(Long.class, Allowed.class));
  }

  abstract static class Allowed {}

  @Bean ClientRegistrationRepository providers() {
    return new InMemoryClientRegistrationRepository(
        provider("oidc", "openid", "sub").userInfoUri(null).build(),
        provider("oidc-email", "openid", "email").build(),
        provider("oidc-both", "openid", "nickname").build(),
        provider("oauth-login", "read", "login").build(),
        provider("oauth-id", "read", "id").build(),
        provider("oauth-long", "read", "long").build());
  }

  static ClientRegistration.Builder provider(String id, String scope, String nameAttribute) {
    return ClientRegistration.withRegistrationId(id).clientId("c").clientSecret("s").scope(scope, "profile")
        .authorizationGrantType(AuthorizationGrantType.AUTHORIZATION_CODE)
        .redirectUri("{baseUrl}/login/oauth2/code/{registrationId}")
        .authorizationUri(Recorder.provider + "/authorize").tokenUri(Recorder.provider + "/token")
        .jwkSetUri(Recorder.provider + "/keys").userInfoUri(Recorder.provider + "/user")
        .userNameAttributeName(nameAttribute);
  }

  @Bean SecurityFilterChain chain(HttpSecurity http, UserDetailsService users) throws Exception {
    var switching = new SwitchUserFilter();
    switching.setUserDetailsService(users);
    switching.setTargetUrl("/");
    switching.setSecurityContextRepository(contexts);
    switching.afterPropertiesSet();
    var byProxy = new PreAuthenticatedAuthenticationProvider();
    byProxy.setPreAuthenticatedUserDetailsService(new UserDetailsByNameServiceWrapper<>(users));
    var header = new RequestHeaderAuthenticationFilter();
    header.setExceptionIfHeaderMissing(false);
    header.setAuthenticationManager(new ProviderManager(byProxy));
    if (sessions.getObject() instanceof FindByIndexNameSessionRepository indexed) {
      http.sessionManagement(s -> s.maximumSessions(1).sessionRegistry(new SpringSessionBackedSessionRegistry(indexed)));
    }
    return http.csrf(c -> c.disable())
        .authorizeHttpRequests(a -> a.requestMatchers("/private").authenticated().anyRequest().permitAll())
        .formLogin(Customizer.withDefaults())
        .httpBasic(b -> b.securityContextRepository(contexts))
        .rememberMe(r -> r.key("k"))
        .oauth2Login(Customizer.withDefaults())
        .oneTimeTokenLogin(o -> o.tokenGenerationSuccessHandler((in, out, token) -> out.getWriter().write(token.getTokenValue())))
        .addFilter(header)
        .addFilterAfter(switching, AuthorizationFilter.class)
        .build();
  }

  /** The verdict. Names are UTF-16 in hex, so that a lone surrogate survives. */
  @GetMapping("/me") String me() {
    var login = SecurityContextHolder.getContext().getAuthentication();
    if (!new AuthenticationTrustResolverImpl().isAuthenticated(login)) return "nobody";
    if (AuthorityUtils.authorityListToSet(login.getAuthorities()).contains("ROLE_PRE_AUTH")) return "nobody";
    var verdict = "user " + Recorder.hex(login.getName());
    for (var authority : login.getAuthorities()) {
      if (authority instanceof SwitchUserGrantedAuthority from) verdict += " " + Recorder.hex(from.getSource().getName());
    }
    return verdict;
  }

  /** Stores a login as an application's own controller would. */
  @PostMapping("/store/{kind}")
  void store(@PathVariable("kind") String kind, @RequestParam("name") String hex, HttpServletRequest in, HttpServletResponse out) {
    var name = Recorder.unhex(hex);
    var ldap = new LdapUserDetailsImpl.Essence();
    ldap.setDn("uid=" + name);
    ldap.setUsername(name);
    Authentication login = switch (kind) {
      case "string" -> new UsernamePasswordAuthenticationToken(name, null, USER);
      case "ldap" -> new UsernamePasswordAuthenticationToken(ldap.createUserDetails(), null, USER);
      case "half" -> new UsernamePasswordAuthenticationToken(users().loadUserByUsername(name), null);
      case "role" -> new UsernamePasswordAuthenticationToken(name, null, AuthorityUtils.createAuthorityList("ROLE_PRE_AUTH"));
      case "sms" -> new SmsToken();
      case "pending" -> new PendingToken();
      case "anonymous" -> new AnonymousAuthenticationToken("k", "anonymousUser", AuthorityUtils.createAuthorityList("ROLE_ANONYMOUS"));
      case "jwt" -> new JwtAuthenticationToken(Jwt.withTokenValue("t").header("alg", "none").subject("jwt-123").build(), USER, name);
      case "opaque" -> new BearerTokenAuthentication(new DefaultOAuth2AuthenticatedPrincipal(name, Map.of("sub", "opaque-123"), USER),
          new OAuth2AccessToken(OAuth2AccessToken.TokenType.BEARER, "t", null, null), USER);
      case "saml" -> new Saml2Authentication(new DefaultSaml2AuthenticatedPrincipal(name, new LinkedHashMap<>(), new ArrayList<>()), "<r/>", USER);
      default -> null;
    };
    in.getSession().setAttribute("SPRING_SECURITY_CONTEXT", new SecurityContextImpl(login));
  }

  @PostMapping("/do/{action}")
  void act(@PathVariable("action") String action, HttpServletRequest in, HttpServletResponse out) {
    var session = in.getSession();
    switch (action) {
      case "index-name" -> session.setAttribute(FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME, "grace");
      case "long-text" -> session.setAttribute("note", "\u00e9".repeat(33_000));
      case "invalidate" -> session.invalidate();
      case "change-id" -> in.changeSessionId();
      case "idle-soon" -> session.setMaxInactiveInterval(1);
      case "idle-never" -> session.setMaxInactiveInterval(-1);
      case "soft-logout" -> {
        var logout = new SecurityContextLogoutHandler();
        logout.setInvalidateHttpSession(false);
        logout.logout(in, out, null);
      }
      default -> throw new IllegalArgumentException(action);
    }
  }
}
